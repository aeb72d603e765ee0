# The keys are explained in tests/meson.build.

test_scripts += {'examples-browser': {
  'sources': files('saas.test.mjs'),
  'needs': ['npm', 'browser'],
  'suites': ['long'],
}}
