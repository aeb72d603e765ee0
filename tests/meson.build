# A test program is one Check suite at one level: unit (nothing but the code), integration (PostgreSQL, Redis), e2e (our
# binaries). Add yours to the table: level, suite, sources, and what it links besides common (a component's library).
# `dev/test --suite relay` runs every program of the suite relay. A fifth column: further suites that it is part of.
test_programs = [
  ['unit', 'http_request', ['unit/common/test_http_request.c'], []],
  ['unit', 'docs', ['unit/docs/test_operating.c'], []],
  ['integration', 'http_server', ['integration/test_http_server.c'], []],
  ['unit', 'common', files('unit/common/main.c', 'unit/common/test_backoff.c', 'unit/common/test_buffer.c',
    'unit/common/test_config.c', 'unit/common/test_database_clock.c', 'unit/common/test_db_error.c', 'unit/common/test_db_url.c', 'unit/common/test_egress.c', 'unit/common/test_error_log.c', 'unit/common/test_http_target.c', 'unit/common/test_metrics.c',
    'unit/common/test_name_cache.c',
    'unit/common/test_process.c', 'unit/common/test_seal.c', 'unit/common/test_stream_message.c'), []],
  ['unit', 'webhook', files('unit/dispatcher/webhook_main.c', 'unit/dispatcher/test_outcome.c',
    'unit/dispatcher/test_webhook_signature.c', '../dispatcher/webhook/outcome.c'), []],
  ['unit', 'cli', files('unit/cli/main.c', 'unit/cli/test_arguments.c', 'unit/cli/test_docs.c',
    'unit/cli/test_migration_plan.c', 'unit/cli/test_sse_parser.c'), [cli_dependency]],
  ['e2e', 'cli', files('e2e/cli/main.c', 'e2e/cli/world.c', 'e2e/cli/test_console.c', 'e2e/cli/test_events.c', 'e2e/cli/test_operating.c',
    'e2e/cli/test_publish.c', 'e2e/cli/test_secrets.c', 'e2e/cli/test_subscription.c', 'e2e/cli/test_tail.c', 'e2e/cli/test_usage.c'), []],
  ['e2e', 'migrate', ['e2e/test_migrate.c'], []],
  ['integration', 'http_client', files('integration/http_client/main.c', 'integration/http_client/world.c',
    'integration/http_client/test_answers.c', 'integration/http_client/test_connections.c',
    'integration/http_client/test_requests.c', 'integration/http_client/test_tls.c', 'support/script_server.c',
    'support/tls_server.c'),
    [dependency('libssl'), dependency('threads')]],
  ['integration', 'sink_webhook', files('integration/test_sink_webhook.c', '../dispatcher/webhook/outcome.c',
    '../dispatcher/webhook/sink_webhook.c', 'support/script_server.c', 'support/tls_server.c'), [dependency('libssl'), dependency('threads')], ['webhook']],
  ['integration', 'webhook_ssrf', files('integration/test_webhook_ssrf.c', '../dispatcher/webhook/outcome.c',
    '../dispatcher/webhook/sink_webhook.c', 'support/dns_server.c'), [dependency('threads')], ['webhook', 'hostile']],
  ['integration', 'resolver', files('integration/test_resolver.c', 'support/dns_server.c'), [dependency('threads')], ['hostile']],
  ['e2e', 'dns', files('hostile/test_dns.c', 'e2e/delivery.c', 'support/dns_server.c'), [dependency('threads')], ['hostile']],
  ['integration', 'webhook', ['integration/test_webhook_sql.c'], []],
  ['integration', 'fixture', ['integration/fixture.c'], []],
  ['integration', 'db_conn', files('integration/db_conn/main.c', 'integration/db_conn/world.c',
    'integration/db_conn/test_batches.c', 'integration/db_conn/test_losses.c', 'integration/db_conn/test_reentrant.c',
    'integration/db_conn/test_sessions.c', 'integration/db_conn/test_starts.c'), []],
  ['integration', 'redis_conn', ['integration/test_redis_conn.c'], [dependency('threads')], ['hostile']],
  ['integration', 'gateway', ['integration/test_subscriber.c'], [gateway]],
  ['e2e', 'gateway', files('e2e/gateway/main.c', 'e2e/gateway/world.c', 'e2e/gateway/test_http.c', 'e2e/gateway/test_limits.c',
    'e2e/gateway/test_opening.c', 'e2e/gateway/test_resuming.c', 'e2e/gateway/test_sources.c'), []],
  ['integration', 'stream', ['integration/test_one_process.c'], [gateway]],
  ['e2e', 'stream', files('e2e/stream/main.c', 'e2e/stream/world.c', 'e2e/stream/test_failover.c',
    'e2e/stream/test_field.c', 'e2e/stream/test_position.c', 'e2e/stream/test_property.c', 'support/cluster.c'), []],
  ['unit', 'gateway', files('unit/gateway/main.c', 'unit/gateway/test_admission.c', 'unit/gateway/test_frame.c', 'unit/gateway/test_http.c',
    'unit/gateway/test_parameter_name.c', 'unit/gateway/test_resume.c', 'unit/gateway/test_ring.c', 'unit/gateway/test_stream.c'), [gateway]],
  ['unit', 'auth', files('unit/gateway/auth_main.c', 'unit/gateway/test_json_read.c', 'unit/gateway/test_jwt.c',
    'unit/gateway/test_scope_index.c'), [gateway]],
  ['e2e', 'auth', files('e2e/auth/main.c', 'e2e/auth/world.c', 'e2e/auth/test_asked.c', 'e2e/auth/test_configuration.c',
    'e2e/auth/test_isolation.c', 'e2e/auth/test_jwt.c'), [dependency('threads')]],
  ['unit', 'relay', ['unit/relay/test_relay.c'], [relay_dependency]],
  ['e2e', 'relay', ['e2e/test_relay.c'], []],
  ['unit', 'dispatcher', files('unit/dispatcher/dispatcher_main.c', 'unit/dispatcher/test_dispatcher.c',
    'unit/dispatcher/test_endpoint.c', 'unit/dispatcher/test_fair_share.c', 'unit/dispatcher/test_job.c', 'unit/dispatcher/test_job_hints.c', 'unit/dispatcher/test_lanes.c', 'unit/dispatcher/test_pace.c',
    'unit/dispatcher/test_retry_schedule.c', 'unit/dispatcher/test_shard.c'),
    [dispatcher_dependency, declare_dependency(link_args: ['-Wl,--wrap=clock_ms', '-Wl,--wrap=random_unit'])]],
  ['integration', 'dispatcher', ['integration/test_job_store.c'], [dispatcher_dependency]],
  ['e2e', 'dispatcher', files('e2e/test_dispatcher.c', 'e2e/delivery.c'), []],
  ['e2e', 'fairness', files('e2e/test_fairness.c', 'e2e/delivery.c'), [], ['hostile', 'dispatcher']],
  ['e2e', 'webhook', files('e2e/test_delivery.c', 'e2e/delivery.c'), []],
  ['e2e', 'webhook_field', files('e2e/test_webhook_field.c', 'e2e/delivery.c', 'support/cluster.c'),
    [dispatcher_dependency, json, dependency('threads')], ['webhook']],
  ['e2e', 'webhook_secrets', files('e2e/test_webhook_secrets.c', 'e2e/delivery.c'), [], ['webhook']],
  ['e2e', 'index', ['e2e/test_index.c', 'support/search_fake.c'], [json, dependency('threads')]],
  ['e2e', 'index_failover', files('e2e/test_index_failover.c', 'support/cluster.c', 'support/search_fake.c'),
    [json, dependency('threads')], ['index']],
  ['e2e', 'receipts', ['e2e/test_receipts.c'], []],
  ['integration', 'plans', ['integration/test_plans.c'], [relay_dependency, dispatcher_dependency, gateway],
    ['relay', 'dispatcher']],
  ['integration', 'capture', ['integration/test_capture.c'], []],
  ['e2e', 'hostile_gateway', files('hostile/test_gateway.c', 'e2e/gateway/world.c'), [], ['hostile']],
  ['integration', 'guest', ['integration/test_guest.c'], []],
  ['integration', 'publish', ['integration/test_publish.c'], [], ['guest', 'capture']],
  ['integration', 'lastval', ['integration/test_lastval.c'], [], ['guest', 'capture']],
  ['integration', 'settings', ['integration/test_settings.c'], [], ['guest', 'capture']],
  ['integration', 'large_writes', ['integration/test_large_writes.c'], [], ['guest', 'capture']],
  ['e2e', 'sequences', ['e2e/test_sequences.c'], [], ['guest', 'capture', 'migrate', 'relay']],
  ['e2e', 'pooler', files('e2e/test_pooler.c', 'e2e/cli/world.c'), [cli_dependency], ['guest']],
  ['e2e', 'disturbed', files('e2e/test_disturbed.c', 'e2e/cli/world.c', 'support/cluster.c'), [], ['guest']],
  ['integration', 'partitions', ['integration/test_partitions.c'], [], ['capture', 'guest']],
  ['integration', 'schema_moves', ['integration/test_schema_moves.c'], [], ['capture', 'guest']],
  ['e2e', 'restore', files('e2e/restore/main.c', 'e2e/restore/world.c', 'e2e/restore/test_dumps.c', 'e2e/restore/test_older.c',
    'e2e/restore/test_without_data.c', 'support/cluster.c'), [], ['capture', 'guest', 'migrate']],
  ['integration', 'hostile', ['integration/test_hostile.c'], [], ['capture']],
  ['integration', 'hostile_capture', ['integration/test_hostile_capture.c'], [], ['hostile', 'capture']],
  ['e2e', 'conditions', ['hostile/test_conditions.c'], [], ['hostile', 'relay']],
  ['e2e', 'hostile_seal', ['hostile/test_seal.c'], [], ['hostile']],
  ['integration', 'hostile_functions', ['hostile/test_functions.c'], [], ['hostile']],
  ['integration', 'hostile_rights', ['hostile/test_rights.c'], [], ['hostile']],
  ['e2e', 'hostile_migrate', ['hostile/test_migrate.c', 'support/cluster.c'], [], ['hostile', 'migrate']],
  ['integration', 'fuzz', ['integration/test_fuzz_conditions.c'], [], ['hostile']],
  ['e2e', 'hostile_locks', files('hostile/test_locks.c', 'e2e/delivery.c'), [], ['hostile', 'dispatcher']],
  ['e2e', 'hostile_notify', files('hostile/test_notify.c', 'e2e/delivery.c', 'support/cluster.c'), [dependency('threads')], ['hostile']],
  ['integration', 'owners', ['hostile/test_owners.c'], [], ['hostile', 'webhook']],
  ['integration', 'hostile_index', ['integration/test_hostile_index.c'], [], ['hostile', 'index']],
]

# What reads bytes from outside: a target for each, tests/fuzz/fuzz_NAME.c with seeds/NAME and dict/NAME, and what it links
# besides common. With -Dfuzz=true (dev/fuzz) each is a program of libFuzzer; else all are one test that runs their seeds.
fuzz_targets = [
  ['config', []],
  ['egress', []],
  ['gateway', [gateway]],
  ['http_answer', []],
  ['http_framing', []],
  ['http_request', []],
  ['index_answer', [dispatcher_dependency]],
  ['jwt', [gateway]],
  ['outcome', [dispatcher_dependency]],
  ['pem', [gateway]],
  ['redis', []],
  ['seal', []],
  ['sse', [cli_dependency]],
  ['stream_message', []],
  ['text', [dispatcher_dependency, gateway]],
  ['url', []],
  ['webhook', []],
]
fuzz_sources = []
fuzz_dependencies = []
fuzz_names = ''
foreach row : fuzz_targets
  fuzz_sources += files('fuzz/fuzz_' + row[0] + '.c')
  fuzz_dependencies += row[1]
  fuzz_names += ' TARGET(' + row[0] + ')'
  if get_option('fuzz')
    executable('fuzz-' + row[0], 'fuzz/fuzz_engine.c', 'fuzz/fuzz_' + row[0] + '.c', dependencies: [common] + row[1],
      c_args: strict + ['-DTARGET=fuzz_' + row[0]], link_args: '-fsanitize=fuzzer')
  endif
endforeach
fuzz_dependencies += declare_dependency(compile_args: '-DTARGETS=' + fuzz_names)
test_programs += [['unit', 'fuzz', ['fuzz/fuzz_seeds.c', fuzz_sources], fuzz_dependencies]]

check = dependency('check')
support = declare_dependency(
  link_with: static_library('rowbell-test-support',
    'support/daemon.c',
    'support/fixture_db.c',
    'support/gateway.c',
    'support/loop.c',
    'support/memory.c',
    'support/pgbouncer.c',
    'support/port.c',
    'support/receiver.c',
    'support/redis_server.c',
    'support/sse_client.c',
    'support/suite.c',
    'support/tcp_proxy.c',
    include_directories: root, dependencies: [pq, curl, uv, hiredis, check, dependency('threads')],
    c_args: strict + ['-DSOURCE_ROOT="' + meson.project_source_root() + '"']),
  compile_args: '-DSOURCE_ROOT="' + meson.project_source_root() + '"',
  link_args: '-Wl,--wrap=_tcase_add_test',
  include_directories: root,
  dependencies: [pq, curl, hiredis, check, dependency('threads')])

# Those that install, publish or change anything, as two further logins (support/fixture.h); with the first, writers wake no relay. Of a
# run of everything without --long, only some as the first.
short_login_programs = ['capture-integration', 'publish-integration', 'hostile-integration', 'webhook-integration', 'guest-integration']
long_programs = ['index_failover-e2e', 'restore-e2e']
login_programs = ['capture-integration', 'publish-integration', 'lastval-integration', 'sequences-e2e', 'hostile-integration', 'hostile_capture-integration', 'webhook-integration',
  'guest-integration', 'partitions-integration', 'schema_moves-integration', 'cli-e2e', 'relay-e2e', 'receipts-e2e', 'index-e2e', 'dispatcher-integration']

# Programs that take long, mostly by waiting, are run in so many shares (support/suite.c), and before the others.
shares = {
  'index-e2e': 8, 'hostile_capture-integration': 3, 'schema_moves-integration': 4, 'relay-e2e': 3, 'partitions-integration': 3, 'cli-e2e': 3,
  'stream-e2e': 3, 'disturbed-e2e': 3, 'dispatcher-e2e': 3, 'webhook_field-e2e': 6, 'fairness-e2e': 2, 'settings-integration': 4,
  'webhook-e2e': 3, 'index_failover-e2e': 2, 'restore-e2e': 2, 'receipts-e2e': 2, 'auth-e2e': 2, 'webhook_secrets-e2e': 2,
}

foreach row : test_programs
  name = row[1] + '-' + row[0]
  program = executable('test-' + name, row[2], dependencies: [support, common] + row[3], c_args: strict)
  suites = [row[0], row[1]] + (row.length() > 4 ? row[4] : []) + (long_programs.contains(name) ? ['long'] : [])
  guest_suites = suites + (suites.contains('guest') ? [] : ['guest'])
  logins = {'': [suites, []]}
  if login_programs.contains(name)
    logins += {
      '-owner': [guest_suites + ['owner_login'] + (short_login_programs.contains(name) ? [] : ['long']), ['ROWBELL_TEST_LOGIN=owner', 'ROWBELL_TEST_WAKE=poll']],
      '-no-roles': [guest_suites + ['no_roles', 'long'], ['ROWBELL_TEST_LOGIN=no-roles']],
    }
  endif
  of = shares.get(name, 1)
  foreach login, how : logins
    foreach share : range(1, of + 1)
      test(name + login + (of > 1 ? '-@0@'.format(share) : ''), program, suite: how[0],
        env: how[1] + ['ROWBELL_TEST_SHARE=@0@/@1@'.format(share, of)], priority: of, protocol: 'exitcode', timeout: 600)
    endforeach
  endforeach
endforeach

# The story of a guest: a script, with servers of its own.
executable('guest-application', 'guest/application.c', dependencies: [pq, dependency('threads')], c_args: strict)
test('story-e2e', find_program('guest/guest.sh'), args: [meson.project_build_root(), '--any-speed'], suite: ['e2e', 'guest', 'story', 'long'],
  priority: 10, protocol: 'exitcode', timeout: 600)
