# The keys are explained in tests/meson.build.

test_scripts += {'client-unit': {
  'sources': files('client.test.mjs', 'eventsource.test.mjs', 'live.test.mjs', 'rows.test.mjs', 'tabs.test.mjs'),
  'needs': ['npm'],
}}

test_scripts += {'client_package-unit': {
  'sources': files('generate.test.mjs', 'install.test.mjs', 'openapi.test.mjs', 'package.test.mjs'),
  'needs': ['npm'],
  'suites': ['client', 'long'],
}}
