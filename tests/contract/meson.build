# The keys are explained in tests/meson.build.

test_scripts += {'contract-e2e': {
  'sources': files('contract.test.mjs'),
  'needs': ['npm'],
}}
