# The keys are explained in tests/meson.build.

test_scripts += {'age-e2e': {
  'sources': files('growth.test.mjs', 'wraparound.test.mjs'),
  'needs': ['npm'],
  'suites': ['named'],
}}
