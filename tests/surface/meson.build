# The keys are explained in tests/meson.build.

test_programs += {'rules-integration': {
  'sources': files('test_rules.c'),
  'links': [cli_dependency],
}}

test_scripts += {'surface-e2e': {
  'sources': files('surface.test.mjs'),
  'needs': ['npm'],
}}
