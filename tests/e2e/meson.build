# The keys are explained in tests/meson.build.

test_programs += {'cli-e2e': {
  'sources': files(
    '../cli/main.c',
    '../cli/world.c',
    '../cli/test_events.c',
    '../cli/test_deliveries.c',
    '../cli/test_lists.c',
    '../cli/test_operating.c',
    '../index/commands/test_index_follows.c',
    '../index/commands/test_index_joins.c',
    '../index/commands/test_index_set.c',
    '../cli/test_options.c',
    '../cli/test_publish.c',
    '../cli/test_secrets.c',
    '../cli/test_subscription.c',
    '../cli/test_tail.c',
    '../cli/test_usage.c',
    '../cli/test_input.c',
  ),
  'logins': 'long',
  'shares': 3,
}}

test_programs += {'many-e2e': {
  'sources': files('../cli/test_many.c', '../cli/world.c'),
  'suites': ['cli', 'apply'],
  'logins': 'long',
}}

test_programs += {'console-e2e': {
  'sources': files('../console/test_console.c', '../cli/world.c'),
  'logins': 'long',
}}

test_programs += {'verify-e2e': {
  'sources': files('../index/commands/test_verify.c', '../index/commands/verify_cases.c', '../cli/world.c'),
  'suites': ['cli', 'index'],
  'logins': 'long',
}}

test_programs += {'migrate-e2e': {
  'sources': files('../migrate/test_migrate.c'),
}}

test_programs += {'upgrade-e2e': {
  'sources': files('../upgrade/test_upgrade.c', '../cli/world.c'),
}}

test_programs += {'values-e2e': {
  'sources': files(
    '../values/main.c',
    '../values/world.c',
    '../values/test_capture.c',
    '../values/test_subscriptions.c',
    '../values/test_versions.c',
    '../worker/world.c',
  ),
  'suites': ['capture'],
  'logins': 'long',
}}

test_programs += {'backfill-e2e': {
  'sources': files(
    '../backfill/main.c',
    '../backfill/world.c',
    '../backfill/test_backfill.c',
    '../backfill/test_mirror.c',
    '../values/world.c',
    '../worker/world.c',
  ),
  'suites': ['dispatcher', 'backfill'],
  'logins': 'long',
}}

test_programs += {'worker-e2e': {
  'sources': files(
    '../worker/main.c',
    '../worker/world.c',
    '../worker/test_isolation.c',
    '../worker/test_jobs.c',
    '../worker/test_kills.c',
    '../worker/test_runner.c',
    '../worker/test_subscriptions.c',
    '../worker/test_vacuum.c',
  ),
  'logins': 'long',
  'shares': 2,
}}

test_programs += {'index-e2e': {
  'sources': files(
    '../index/main.c',
    '../index/world.c',
    '../index/test_engines.c',
    '../index/test_faults.c',
    '../index/test_mappings.c',
    '../index/test_postgres.c',
    '../index/test_random.c',
    '../index/test_targets.c',
    '../index/test_turns.c',
    '../index/test_versions.c',
  ),
  'logins': 'long',
  'shares': 8,
}}

test_programs += {'index_failover-e2e': {
  'sources': files('../index/test_index_failover.c'),
  'suites': ['index', 'long'],
  'shares': 2,
}}

test_programs += {'dispatcher-e2e': {
  'sources': files(
    '../dispatcher/main.c',
    '../dispatcher/world.c',
    '../dispatcher/lane/test_crashes.c',
    '../dispatcher/lane/test_isolation.c',
    '../dispatcher/lane/test_limits.c',
    '../dispatcher/lane/test_ordering.c',
    '../dispatcher/lane/test_shards.c',
    '../dispatcher/store/test_claim_cost.c',
    '../dispatcher/store/test_outages.c',
    '../dispatcher/stream/test_append.c',
    '../dispatcher/test_housekeeping.c',
    '../dispatcher/test_program.c',
    '../dispatcher/test_sweeps.c',
    '../webhook/test_outcomes.c',
  ),
  'links': [dispatcher_dependency],
  'suites': ['webhook', 'webhook_field'],
  'shares': 10,
}}

test_programs += {'fairness-e2e': {
  'sources': files(
    '../dispatcher/lane/test_fairness.c',
    '../dispatcher/world.c',
  ),
  'suites': ['hostile', 'dispatcher'],
  'shares': 2,
}}

test_programs += {'outbound-e2e': {
  'sources': files('../webhook/test_outbound.c', '../dispatcher/world.c'),
  'suites': ['webhook'],
}}

test_programs += {'webhook_secrets-e2e': {
  'sources': files(
    '../webhook/test_webhook_secrets.c',
    '../dispatcher/world.c',
  ),
  'suites': ['webhook'],
  'shares': 2,
}}

test_programs += {'auth-e2e': {
  'sources': files(
    '../gateway/auth/main.c',
    '../gateway/auth/world.c',
    '../gateway/world.c',
    '../gateway/auth/test_asked.c',
    '../gateway/auth/test_configuration.c',
    '../gateway/auth/test_isolation.c',
    '../gateway/auth/test_jwt.c',
    '../gateway/auth/test_rows.c',
  ),
  'shares': 2,
}}

test_programs += {'gateway-e2e': {
  'sources': files(
    '../gateway/main.c',
    '../gateway/world.c',
    '../gateway/test_http.c',
    '../gateway/test_limits.c',
    '../gateway/test_opening.c',
    '../gateway/test_resuming.c',
    '../gateway/test_sources.c',
  ),
}}

test_programs += {'stream-e2e': {
  'sources': files(
    '../gateway/stream/main.c',
    '../gateway/stream/world.c',
    '../gateway/stream/test_copies.c',
    '../gateway/stream/test_failover.c',
    '../gateway/stream/test_field.c',
    '../gateway/stream/test_position.c',
    '../gateway/stream/test_property.c',
  ),
  'shares': 3,
}}

test_programs += {'receipts-e2e': {
  'sources': files('../gateway/test_receipts.c'),
  'logins': 'long',
  'shares': 2,
}}

test_programs += {'restore-e2e': {
  'sources': files(
    '../restore/main.c',
    '../restore/world.c',
    '../restore/test_dumps.c',
    '../restore/test_older.c',
    '../restore/test_without_data.c',
  ),
  'suites': ['capture', 'guest', 'migrate', 'long'],
  'shares': 2,
}}

test_programs += {'fresh-e2e': {
  'sources': files(
    '../migrate/fresh/main.c',
    '../migrate/fresh/test_empty_schema.c',
    '../migrate/fresh/test_plain_sql.c',
    '../migrate/fresh/test_structure.c',
    '../restore/world.c',
  ),
  'suites': ['apply', 'migrate'],
  'shares': 2,
}}

test_programs += {'scopes-e2e': {
  'sources': files('../capture/test_scopes.c'),
  'suites': ['capture'],
  'logins': 'long',
}}

test_programs += {'sequences-e2e': {
  'sources': files('../restore/test_sequences.c'),
  'suites': ['guest', 'capture', 'migrate', 'relay'],
  'logins': 'long',
}}

test_programs += {'logical_subscriber-e2e': {
  'sources': files('../restore/test_subscriber.c'),
  'suites': ['migrate', 'long'],
}}

test_programs += {'duty-e2e': {
  'sources': files('../relay/test_duty.c'),
  'suites': ['relay', 'dispatcher'],
}}

test_programs += {'relay-e2e': {
  'sources': files('../relay/test_backlog.c', '../relay/test_relay.c', '../relay/world.c'),
  'logins': 'long',
  'shares': 3,
}}

test_programs += {'disturbed-e2e': {
  'sources': files(
    '../guest/test_disturbed.c',
    '../cli/world.c',
  ),
  'suites': ['guest'],
  'shares': 3,
}}

test_programs += {'pooler-e2e': {
  'sources': files(
    '../guest/test_pooler.c',
    '../cli/world.c',
  ),
  'links': [cli_dependency],
  'suites': ['guest'],
}}

if rdkafka.found() and nats.found()
  test_programs += {'broker-e2e': {
    'sources': files(
      '../broker/servers.c',
      '../broker/world.c',
      '../broker/test_access.c',
      '../broker/test_faults.c',
      '../broker/test_messages.c',
      '../broker/test_settings.c',
    ),
    'links': [brokers],
    'shares': 4,
  }}
endif
