# The keys are explained in tests/meson.build.

test_programs += {'db_conn-integration': {
  'sources': files(
    'db/main.c',
    'db/world.c',
    'db/test_batches.c',
    'db/test_hosts.c',
    'db/test_losses.c',
    'db/test_reentrant.c',
    'db/test_sessions.c',
    'db/test_starts.c',
  ),
}}

test_programs += {'http_client-integration': {
  'sources': files(
    'http/client/main.c',
    'http/client/world.c',
    'http/client/test_addresses.c',
    'http/client/test_answers.c',
    'http/client/test_connections.c',
    'http/client/test_proxy.c',
    'http/client/test_requests.c',
    'http/client/test_tls.c',
  ),
}}

test_programs += {'http_server-integration': {
  'sources': files(
    'http/server/main.c',
    'http/server/world.c',
    'http/server/test_admin.c',
    'http/server/test_lifecycle.c',
    'http/server/test_limits.c',
    'http/server/test_protocol.c',
  ),
  'links': [declare_dependency(link_args: '-Wl,--wrap=clock_ms,--wrap=socket')],
}}

test_programs += {'resolver-integration': {
  'sources': files('net/test_resolver.c'),
  'suites': ['hostile'],
}}

test_programs += {'redis_conn-integration': {
  'sources': files('redis/test_redis_conn.c'),
  'suites': ['hostile'],
}}
