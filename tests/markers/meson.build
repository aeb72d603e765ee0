# The keys are explained in tests/meson.build.

test_scripts += {'markers-integration': {
  'sources': files('markers.test.mjs'),
  'suites': ['hostile'],
  'needs': ['npm'],
}}
