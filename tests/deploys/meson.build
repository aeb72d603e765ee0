# The keys are explained in tests/meson.build.

test_scripts += {'deploys-e2e': {
  'sources': files('deploys.test.mjs'),
  'needs': ['npm'],
}}
