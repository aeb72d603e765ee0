# The keys are explained in tests/meson.build.

test_programs += {'restore-e2e': {
  'sources': files(
    'main.c',
    'world.c',
    'test_dumps.c',
    'test_older.c',
    'test_without_data.c',
  ),
  'suites': ['capture', 'guest', 'migrate', 'long', 'slow'],
  'shares': 2,
}}

test_programs += {'sequences-e2e': {
  'sources': files('test_sequences.c'),
  'suites': ['guest', 'capture', 'migrate', 'relay'],
  'logins': 'long',
}}

test_programs += {'logical_subscriber-e2e': {
  'sources': files('test_subscriber.c'),
  'suites': ['migrate', 'long'],
}}

test_programs += {'elsewhere-e2e': {
  'sources': files('test_elsewhere.c', 'world.c'),
  'suites': ['restore', 'slow'],
}}

test_scripts += {'environment-e2e': {
  'sources': files('environment.test.mjs'),
  'needs': ['npm'],
}}
