# The keys are explained in tests/meson.build.

test_programs += {'capture-integration': {
  'sql_only': true,
  'sources': files('test_capture.c'),
  'logins': 'short',
}}

test_programs += {'large_writes-integration': {
  'sql_only': true,
  'sources': files('test_large_writes.c'),
  'suites': ['guest', 'capture'],
}}

test_programs += {'lastval-integration': {
  'sql_only': true,
  'sources': files('test_lastval.c'),
  'suites': ['guest', 'capture'],
  'logins': 'long',
}}

test_programs += {'partitions-integration': {
  'sql_only': true,
  'sources': files('test_partitions.c'),
  'suites': ['capture', 'guest'],
  'logins': 'long',
  'shares': 3,
}}

test_programs += {'publish-integration': {
  'sql_only': true,
  'sources': files('test_publish.c'),
  'suites': ['guest', 'capture'],
  'logins': 'long',
}}

test_programs += {'catch_up-integration': {
  'sql_only': true,
  'sources': files('test_catch_up.c'),
  'suites': ['capture'],
  'logins': 'long',
}}

test_programs += {'stamps-integration': {
  'sql_only': true,
  'sources': files('test_stamps.c'),
  'suites': ['capture'],
}}

test_programs += {'schema_moves-integration': {
  'sql_only': true,
  'sources': files('test_schema_moves.c'),
  'suites': ['capture', 'guest'],
  'logins': 'long',
  'shares': 4,
}}

test_programs += {'shared_names-integration': {
  'sql_only': true,
  'sources': files('test_shared_names.c'),
  'suites': ['capture', 'apply'],
}}

test_programs += {'settings-integration': {
  'sql_only': true,
  'sources': files('test_settings.c'),
  'suites': ['guest', 'capture', 'slow'],
  'shares': 4,
}}

test_programs += {'scopes-e2e': {
  'sources': files('test_scopes.c'),
  'suites': ['capture'],
  'logins': 'long',
}}

test_scripts += {'citus-e2e': {
  'sources': files('citus.test.mjs'),
  'suites': ['capture', 'long'],
  'needs': ['npm'],
}}

test_scripts += {'timescale-e2e': {
  'sources': files('timescale.test.mjs'),
  'suites': ['capture', 'long'],
  'needs': ['npm'],
}}

test_scripts += {'drift-e2e': {
  'sql_only': true,
  'sources': files('drift/drift.test.mjs'),
  'suites': ['long'],
  'needs': ['npm'],
}}
