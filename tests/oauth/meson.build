# The keys are explained in tests/meson.build.

test_scripts += {'oauth-e2e': {
  'sources': files('tokens.test.mjs'),
  'needs': ['npm'],
}}

test_scripts += {'oauth_options-e2e': {
  'sources': files('options.test.mjs'),
  'needs': ['npm'],
  'suites': ['oauth', 'long'],
}}

test_scripts += {'oauth_sealing-e2e': {
  'sources': files('sealing.test.mjs'),
  'needs': ['npm'],
  'suites': ['oauth', 'long'],
}}
