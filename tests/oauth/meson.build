# The keys are explained in tests/meson.build.

test_scripts += {'oauth-e2e': {
  'sources': files('options.test.mjs', 'sealing.test.mjs', 'tokens.test.mjs'),
  'needs': ['npm'],
}}
