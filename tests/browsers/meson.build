# The keys are explained in tests/meson.build.

test_scripts += {'browsers-browser': {
  'sources': files('stories.test.mjs'),
  'needs': ['browsers', 'fonts', 'npm'],
  'suites': ['named'],
}}
