# The keys are explained in tests/meson.build.

test_programs += {'db_conn-integration': {
  'sources': files(
    '../common/db/main.c',
    '../common/db/world.c',
    '../common/db/test_batches.c',
    '../common/db/test_hosts.c',
    '../common/db/test_losses.c',
    '../common/db/test_reentrant.c',
    '../common/db/test_sessions.c',
    '../common/db/test_starts.c',
  ),
}}

test_programs += {'http_client-integration': {
  'sources': files(
    '../common/http/client/llhttp_major.c',
    '../common/http/client/main.c',
    '../common/http/client/world.c',
    '../common/http/client/test_answers.c',
    '../common/http/client/test_connections.c',
    '../common/http/client/test_proxy.c',
    '../common/http/client/test_requests.c',
    '../common/http/client/test_tls.c',
  ),
}}

test_programs += {'http_server-integration': {
  'sources': files(
    '../common/http/server/main.c',
    '../common/http/server/world.c',
    '../common/http/server/test_admin.c',
    '../common/http/server/test_lifecycle.c',
    '../common/http/server/test_limits.c',
    '../common/http/server/test_protocol.c',
  ),
  'links': [declare_dependency(link_args: '-Wl,--wrap=clock_ms')],
}}

test_programs += {'resolver-integration': {
  'sources': files('../common/net/test_resolver.c'),
  'suites': ['hostile'],
}}

test_programs += {'redis_conn-integration': {
  'sources': files('../common/redis/test_redis_conn.c'),
  'suites': ['hostile'],
}}

test_programs += {'dispatcher-integration': {
  'sources': files('../dispatcher/store/test_job_store.c'),
  'links': [dispatcher_dependency],
  'logins': 'long',
}}

test_programs += {'sink_webhook-integration': {
  'sources': files(
    '../webhook/test_sink_webhook.c',
    '../../dispatcher/sink/outcome.c',
    '../../dispatcher/webhook/sink_webhook.c',
  ),
  'suites': ['webhook'],
}}

test_programs += {'webhook_ssrf-integration': {
  'sources': files(
    '../webhook/test_webhook_ssrf.c',
    '../../dispatcher/sink/outcome.c',
    '../../dispatcher/webhook/sink_webhook.c',
  ),
  'suites': ['webhook', 'hostile'],
}}

test_programs += {'gateway-integration': {
  'sources': files('../gateway/subscribers/test_subscriber.c'),
  'links': [gateway],
}}

test_programs += {'stream-integration': {
  'sources': files('../gateway/test_one_process.c', '../support/source_memory.c'),
  'links': [gateway],
}}

test_programs += {'capture-integration': {
  'sql_only': true,
  'sources': files('../capture/test_capture.c'),
  'logins': 'short',
}}

test_programs += {'comments-integration': {
  'sources': files('../migrate/test_comments.c'),
}}

test_programs += {'guest-integration': {
  'sources': files('../guest/test_guest.c'),
  'logins': 'short',
}}

test_programs += {'large_writes-integration': {
  'sql_only': true,
  'sources': files('../capture/test_large_writes.c'),
  'suites': ['guest', 'capture'],
}}

test_programs += {'lastval-integration': {
  'sql_only': true,
  'sources': files('../capture/test_lastval.c'),
  'suites': ['guest', 'capture'],
  'logins': 'long',
}}

test_programs += {'partitions-integration': {
  'sql_only': true,
  'sources': files('../capture/test_partitions.c'),
  'suites': ['capture', 'guest'],
  'logins': 'long',
  'shares': 3,
}}

test_programs += {'publish-integration': {
  'sql_only': true,
  'sources': files('../capture/test_publish.c'),
  'suites': ['guest', 'capture'],
  'logins': 'long',
}}

test_programs += {'status-integration': {
  'sources': files('../status/test_status.c'),
  'links': [dispatcher_dependency],
}}

test_programs += {'catch_up-integration': {
  'sql_only': true,
  'sources': files('../capture/test_catch_up.c'),
  'suites': ['capture'],
  'logins': 'long',
}}

test_programs += {'schema_moves-integration': {
  'sql_only': true,
  'sources': files('../capture/test_schema_moves.c'),
  'suites': ['capture', 'guest'],
  'logins': 'long',
  'shares': 4,
}}

test_programs += {'application_tests-integration': {
  'sources': files('../apply/test_application_tests.c'),
  'suites': ['apply'],
  'logins': 'long',
}}

test_programs += {'shared_names-integration': {
  'sql_only': true,
  'sources': files('../capture/test_shared_names.c'),
  'suites': ['capture', 'apply'],
}}

test_programs += {'settings-integration': {
  'sql_only': true,
  'sources': files('../capture/test_settings.c'),
  'suites': ['guest', 'capture'],
  'shares': 4,
}}

test_programs += {'webhook-integration': {
  'sql_only': true,
  'sources': files('../webhook/test_webhook_sql.c'),
  'logins': 'long',
}}

test_programs += {'fixture-integration': {
  'sources': files('../support/test_fixture.c'),
}}

test_programs += {'work-integration': {
  'sql_only': true,
  'sources': files(
    '../work/main.c',
    '../work/world.c',
    '../work/test_functions.c',
    '../work/test_locks.c',
    '../work/test_order_mark.c',
    '../work/test_statements.c',
  ),
  'links': [relay_dependency, dispatcher_dependency, gateway],
  'shares': 2,
}}

test_programs += {'rules-integration': {
  'sources': files('../surface/test_rules.c'),
  'links': [cli_dependency],
}}

test_programs += {'cli-integration': {
  'sources': files('../cli/test_steps.c'),
  'links': [cli_dependency],
}}
