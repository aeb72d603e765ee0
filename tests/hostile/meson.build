# The keys are explained in tests/meson.build.

test_programs += {'hostile_caller-integration': {
  'sql_only': true,
  'sources': files('test_caller.c'),
  'suites': ['hostile'],
}}

test_programs += {'hostile_capture-integration': {
  'sql_only': true,
  'sources': files('test_capture.c'),
  'suites': ['hostile', 'capture'],
  'logins': 'long',
  'shares': 3,
}}

test_programs += {'conditions-e2e': {
  'sources': files('test_conditions.c'),
  'suites': ['hostile', 'relay'],
}}

test_programs += {'dns-e2e': {
  'sources': files(
    'test_dns.c',
    '../dispatcher/world.c',
  ),
  'suites': ['hostile'],
}}

test_programs += {'hostile_functions-integration': {
  'sql_only': true,
  'sources': files('test_functions.c'),
  'suites': ['hostile'],
}}

test_programs += {'fuzz-integration': {
  'sql_only': true,
  'sources': files('test_fuzz_conditions.c'),
  'suites': ['hostile'],
}}

test_programs += {'hostile_gateway-e2e': {
  'sources': files(
    'test_gateway.c',
    '../gateway/world.c',
  ),
  'suites': ['hostile'],
}}

test_programs += {'hostile-integration': {
  'sql_only': true,
  'sources': files('test_hostile.c'),
  'suites': ['capture'],
  'logins': 'short',
}}

test_programs += {'hostile_index-integration': {
  'sql_only': true,
  'sources': files('test_index.c'),
  'suites': ['hostile', 'index'],
}}

test_programs += {'hostile_locks-e2e': {
  'sources': files(
    'test_locks.c',
    '../dispatcher/world.c',
  ),
  'suites': ['hostile', 'dispatcher'],
}}

test_programs += {'hostile_migrate-e2e': {
  'sources': files('test_migrate.c'),
  'suites': ['hostile', 'migrate'],
  'shares': 2,
}}

test_programs += {'hostile_notify-e2e': {
  'sources': files(
    'test_notify.c',
    '../dispatcher/world.c',
  ),
  'suites': ['hostile'],
}}

test_programs += {'owners-integration': {
  'sources': files('test_owners.c'),
  'suites': ['hostile', 'webhook'],
}}

test_programs += {'hostile_rights-integration': {
  'sql_only': true,
  'sources': files('test_rights.c'),
  'suites': ['hostile'],
}}

test_programs += {'hostile_seal-e2e': {
  'sources': files('test_seal.c'),
  'suites': ['hostile'],
}}

test_programs += {'hostile_backfill-e2e': {
  'sources': files(
    'test_backfill.c',
    '../backfill/world.c',
    '../values/world.c',
    '../worker/world.c',
  ),
  'suites': ['hostile', 'backfill'],
}}

test_programs += {'hostile_values-e2e': {
  'sources': files(
    'test_values.c',
    '../values/world.c',
    '../worker/world.c',
  ),
  'suites': ['hostile', 'values'],
}}

test_programs += {'portal-e2e': {
  'sources': files('test_portal.c'),
  'suites': ['hostile'],
}}
