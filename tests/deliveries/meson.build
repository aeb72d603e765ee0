# The keys are explained in tests/meson.build.

test_scripts += {'deliveries-e2e': {
  'sources': files('deliveries.test.mjs'),
  'needs': ['npm'],
}}
