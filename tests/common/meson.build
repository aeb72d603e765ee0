# The keys are explained in tests/meson.build.

test_programs += {
  'db_conn-integration': {
    'sources': files('db/main.c', 'db/world.c', 'db/test_batches.c', 'db/test_hosts.c', 'db/test_losses.c', 'db/test_reentrant.c',
      'db/test_sessions.c', 'db/test_starts.c'),
    'shares': 3,
  },
  'http_client-integration': {
    'sources': files('http/client/main.c', 'http/client/world.c', 'http/client/test_addresses.c', 'http/client/test_answers.c',
      'http/client/test_connections.c', 'http/client/test_proxy.c', 'http/client/test_requests.c', 'http/client/test_tls.c'),
  },
  'http_server-integration': {
    'sources': files('http/server/main.c', 'http/server/world.c', 'http/server/test_admin.c', 'http/server/test_lifecycle.c',
      'http/server/test_limits.c', 'http/server/test_protocol.c'),
    'links': [declare_dependency(link_args: '-Wl,--wrap=clock_ms,--wrap=socket')],
  },
  'resolver-integration': {'sources': files('net/test_resolver.c'), 'suites': ['hostile']},
  'redis_conn-integration': {'sources': files('redis/test_redis_conn.c'), 'suites': ['hostile']},
  'rules-integration': {'sources': files('rules/test_rules.c'), 'links': [cli_dependency]},
  'auth-unit': {
    'sources': files('../gateway/unit/auth/main.c', 'unit/base/test_json_read.c', '../gateway/unit/auth/test_jwt.c',
      '../gateway/unit/auth/test_scope_index.c'),
    'links': [gateway],
  },
  'common-unit': {
    'sources': files('unit/main.c', 'unit/base/test_backoff.c', 'unit/base/test_buffer.c', 'unit/base/test_config.c',
      'unit/base/test_memory.c',
      'unit/base/test_readers.c', 'unit/base/test_variables.c', 'unit/db/test_database_clock.c', 'unit/db/test_db_error.c',
      'unit/db/test_db_url.c', 'unit/queue/test_queue_scan.c', 'unit/net/test_egress.c', 'unit/base/test_error_log.c',
      'unit/http/test_http_proxy.c', 'unit/http/test_http_target.c', 'unit/base/test_metrics.c', 'unit/net/test_name_cache.c',
      'unit/base/test_encodings.c', 'unit/daemon/test_process.c', 'unit/webhook/test_seal.c', 'unit/redis/test_stream_message.c'),
  },
  'http_request-unit': {'sources': files('unit/http/test_http_request.c')},
}
