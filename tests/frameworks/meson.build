# The keys are explained in tests/meson.build.

test_scripts += {'frameworks-e2e': {
  'sources': files('frameworks.test.mjs'),
  'needs': ['npm', 'frameworks'],
  'suites': ['named'],
}}

test_scripts += {'paths-browser': {
  'sources': files('paths.test.mjs'),
  'needs': ['npm', 'frameworks', 'browser'],
  'suites': ['frameworks', 'named'],
}}
