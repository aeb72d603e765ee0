# The keys are explained in tests/meson.build.

test_programs += {
  'index-e2e': {
    'sources': files('index/main.c', 'index/world.c', 'index/test_engines.c', 'index/test_faults.c', 'index/test_locks.c',
      'index/test_mappings.c', 'index/test_postgres.c', 'index/test_random.c', 'index/test_statements.c', 'index/test_targets.c',
      'index/test_turns.c', 'index/test_versions.c'),
    'logins': 'long', 'shares': 8, 'against': ['engines'],
  },
  'index_failover-e2e': {'sources': files('index/test_index_failover.c'), 'suites': ['long'], 'shares': 2, 'against': ['engines']},
  'sink_index-integration': {'sources': files('index/test_sink_index.c'), 'links': [dispatcher_dependency], 'against': ['engines']},
  'dispatcher-e2e': {
    'sources': files('main.c', 'world.c', 'lane/test_crashes.c', 'lane/test_isolation.c', 'lane/test_limits.c',
      'lane/test_ordering.c', 'lane/test_shards.c', 'store/test_claim_cost.c', 'store/test_culprits.c', 'store/test_outages.c',
      'stream/test_append.c', 'test_housekeeping.c', 'test_program.c', 'test_sessions.c', 'test_sweeps.c', 'test_outcomes.c'),
    'links': [dispatcher_dependency], 'shares': 10,
  },
  'fairness-e2e': {'sources': files('lane/test_fairness.c', 'world.c'), 'suites': ['hostile'], 'shares': 2},
  'sim_clock-unit': {
    'sources': files('../support/sim.c', 'sim/database.c', 'sim/fleet.c', 'sim/test_clock.c'),
    'suites': ['sim'], 'links': [dispatcher_dependency],
  },
  'sim_deferral-unit': {
    'sources': files('../support/sim.c', 'sim/database.c', 'sim/fleet.c', 'sim/test_deferral.c'),
    'suites': ['sim'], 'links': [dispatcher_dependency],
  },
  'sim_lane-unit': {
    'sources': files('../support/sim.c', 'sim/database.c', 'sim/fleet.c', 'sim/order.c', 'sim/test_lane.c'),
    'suites': ['sim'], 'links': [dispatcher_dependency],
  },
  'sim_neighbours-unit': {
    'sources': files('../support/sim.c', 'sim/test_neighbours.c'),
    'suites': ['sim'], 'links': [dispatcher_dependency],
  },
  'sim_receivers-unit': {
    'sources': files('../support/sim.c', 'sim/test_receivers.c'),
    'suites': ['sim'], 'links': [dispatcher_dependency],
  },
  'sim_splits-unit': {
    'sources': files('../support/sim.c', 'sim/database.c', 'sim/fleet.c', 'sim/test_splits.c'),
    'suites': ['sim'], 'links': [dispatcher_dependency],
  },
  'sim_standing-unit': {
    'sources': files('../support/sim.c', 'sim/database.c', 'sim/fleet.c', 'sim/test_standing.c'),
    'suites': ['sim'], 'links': [dispatcher_dependency],
  },
  'dispatcher-integration': {
    'sources': files('store/bench.c', 'store/test_job_store.c'),
    'links': [dispatcher_dependency], 'logins': 'long',
  },
  'dispatcher-unit': {
    'sources': files('unit/dispatcher_main.c', 'unit/broker/test_destinations.c', 'unit/lane/test_lane.c', 'unit/lane/test_queue.c',
      'unit/lane/test_fair_share.c', 'unit/lane/test_job.c', 'unit/store/test_job_hints.c', 'unit/test_lanes.c',
      'unit/lane/test_rate_limit.c', 'unit/lane/test_retry_schedule.c', 'unit/lane/test_shard.c'),
    'links': [dispatcher_dependency, declare_dependency(link_args: ['-Wl,--wrap=clock_ms', '-Wl,--wrap=random_next'])],
  },
  'webhook-unit': {
    'sources': files('unit/webhook/main.c', 'unit/sink/test_outcome.c', '../common/unit/webhook/test_webhook_signature.c',
      '../common/unit/webhook/test_status_policy.c', '../common/unit/webhook/test_webhook_header.c',
      '../common/unit/webhook/test_pem.c', '../common/unit/webhook/test_oauth_token.c', '../common/unit/webhook/test_token_rule.c',
      '../common/unit/base/test_plain_text.c', 'unit/store/test_event_id.c', '../../dispatcher/store/event_id.c',
      '../../dispatcher/sink/outcome.c'),
  },
  'outbound-e2e': {'sources': files('webhook/test_outbound.c', 'world.c')},
  'webhook-integration': {'sources': files('webhook/test_webhook_sql.c'), 'sql_only': true, 'logins': 'long'},
  'webhook_ssrf-integration': {
    'sources': files('webhook/test_webhook_ssrf.c', '../../dispatcher/sink/outcome.c', '../../dispatcher/webhook/sink_webhook.c'),
    'suites': ['hostile'],
  },
  'batches-unit': {'sources': files('webhook/batches/test_batches.c'), 'links': [dispatcher_dependency]},
  'sink_webhook-integration': {
    'sources': files('webhook/sink/main.c', 'webhook/sink/test_answers.c', 'webhook/sink/test_certificates.c',
      'webhook/sink/test_in_flight.c', 'webhook/sink/test_requests.c', 'webhook/sink/test_settings.c', 'webhook/sink/world.c',
      '../../dispatcher/sink/outcome.c', '../../dispatcher/webhook/sink_webhook.c'),
  },
}

if rdkafka.found() and nats.found() and rabbitmq.found()
  test_programs += {
    'broker-e2e': {
      'sources': files('broker/rabbitmq_server.c', 'broker/servers.c', 'broker/world.c', 'broker/sqs/server.c',
        'broker/sqs/test_rules.c', 'broker/sqs/test_sqs.c', 'broker/test_access.c', 'broker/test_copies.c',
        'broker/test_destinations.c', 'broker/test_drivers.c', 'broker/test_faults.c', 'broker/test_keys.c',
        'broker/test_messages.c',
        'broker/test_rabbitmq.c', 'broker/test_redis.c', 'broker/test_scopes.c', 'broker/test_settings.c', 'broker/test_waves.c'),
      'links': [brokers], 'shares': 4, 'against': ['rabbitmq', 'sqs'],
    },
  }
endif

short_scripts += [
  'dispatcher/trace/spans.test.mjs',
  'dispatcher/webhook/batches/batches.test.mjs',
  'dispatcher/webhook/oauth/tokens.test.mjs',
]

test_scripts += {
  'dispatcher/broker/kafka/': {'suites': ['kafka', 'named'], 'needs': ['kafka']},
}
