# llhttp: a library on Debian 13; its generated C sources (package node-llhttp) on Debian 12.
llhttp = dependency('libllhttp', required: false)
if not llhttp.found()
  llhttp_sources = '/usr/share/llhttp'
  llhttp_include = include_directories('/usr/share/include/llhttp', is_system: true)
  llhttp_library = static_library('llhttp',
    llhttp_sources / 'api.c', llhttp_sources / 'http.c', llhttp_sources / 'llhttp.c',
    include_directories: llhttp_include,
    c_args: ['-DLLHTTP_STRICT_MODE=1', '-w'])
  llhttp = declare_dependency(link_with: llhttp_library, include_directories: llhttp_include,
    compile_args: '-DLLHTTP_STRICT_MODE=1')
endif

math = cc.find_library('m', required: false)
common_library = static_library('rowbell-common',
  'daemon/admin_endpoint.c',
  'base/backoff.c',
  'base/buffer.c',
  'base/clock.c',
  'base/config.c',
  'db/db_batch.c',
  'http/curl_loop.c',
  'db/database_clock.c',
  'db/db_conn.c',
  'db/db_error.c',
  'db/db_server.c',
  'db/db_session.c',
  'db/db_setup.c',
  'db/db_target.c',
  'db/db_url.c',
  'net/egress.c',
  'base/error.c',
  'http/http_answer.c',
  'http/http_client.c',
  'http/http_connection.c',
  'http/http_peers.c',
  'http/http_request.c',
  'http/http_server.c',
  'http/http_target.c',
  'base/json_read.c',
  'base/log.c',
  'base/memory.c',
  'base/metrics.c',
  'net/name_cache.c',
  'webhook/pem.c',
  'base/plain_text.c',
  'daemon/process.c',
  'redis/redis_conn.c',
  'redis/redis_guard.c',
  'redis/redis_tls.c',
  'net/resolver.c',
  'db/pg_array.c',
  'db/schema_version.c',
  'webhook/seal.c',
  'webhook/status_policy.c',
  'redis/stream_message.c',
  'webhook/webhook_endpoint.c',
  'webhook/webhook_header.c',
  'webhook/webhook_signature.c',
  include_directories: root, c_args: strict,
  dependencies: [uv, cares, pq, hiredis, hiredis_tls, json, curl, crypto, ssl, llhttp, math])
common = declare_dependency(link_with: common_library, include_directories: root,
  dependencies: [uv, cares, pq, hiredis, hiredis_tls, json, curl, crypto, ssl, llhttp, math])
