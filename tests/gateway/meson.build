# The keys are explained in tests/meson.build.

test_programs += {'gateway-integration': {
  'sources': files('subscribers/test_subscriber.c'),
  'links': [gateway],
}}

test_programs += {'stream-integration': {
  'sources': files('test_one_process.c', '../support/source_memory.c'),
  'links': [gateway],
}}

test_programs += {'auth-e2e': {
  'sources': files(
    'auth/main.c',
    'auth/world.c',
    'world.c',
    'auth/test_asked.c',
    'auth/test_configuration.c',
    'auth/test_health.c',
    'auth/test_isolation.c',
    'auth/test_jwt.c',
    'auth/test_rows.c',
  ),
  'shares': 2,
}}

test_programs += {'gateway-e2e': {
  'sources': files(
    'main.c',
    'world.c',
    'test_http.c',
    'test_limits.c',
    'test_opening.c',
    'test_resuming.c',
    'test_sources.c',
  ),
}}

test_programs += {'stream-e2e': {
  'sources': files(
    'stream/main.c',
    'stream/world.c',
    'stream/test_copies.c',
    'stream/test_failover.c',
    'stream/test_field.c',
    'stream/test_lag.c',
    'stream/test_position.c',
    'stream/test_property.c',
    'stream/test_switch.c',
  ),
  'shares': 3,
}}

test_programs += {'receipts-e2e': {
  'sources': files('test_receipts.c'),
  'logins': 'long',
  'shares': 2,
}}
