# The keys are explained in tests/meson.build.

test_scripts += {'markers-integration': {
  'sql_only': true,
  'sources': files('markers.test.mjs'),
  'suites': ['hostile', 'long'],
  'needs': ['npm'],
}}
