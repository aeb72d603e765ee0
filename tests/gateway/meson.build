# The keys are explained in tests/meson.build.

test_programs += {
  'gateway-e2e': {
    'sources': files('main.c', 'world.c', 'test_http.c', 'test_limits.c', 'test_opening.c', 'test_resuming.c', 'test_sources.c'),
  },
  'receipts-e2e': {'sources': files('test_receipts.c'), 'logins': 'long', 'shares': 2},
  'stream-integration': {'sources': files('test_one_process.c', '../support/source_memory.c'), 'links': [gateway]},
  'auth-e2e': {
    'sources': files('auth/main.c', 'auth/world.c', 'world.c', 'auth/test_asked.c', 'auth/test_configuration.c',
      'auth/test_health.c', 'auth/test_isolation.c', 'auth/test_jwt.c', 'auth/test_rows.c'),
    'shares': 2,
  },
  'sim_stream-unit': {
    'sources': files('../support/sim.c', 'sim/model_log.c', 'sim/story.c', 'sim/test_stream.c'),
    'suites': ['sim'], 'links': [gateway],
  },
  'stream-e2e': {
    'sources': files('stream/main.c', 'stream/world.c', 'stream/test_copies.c', 'stream/test_failover.c', 'stream/test_field.c',
      'stream/test_lag.c', 'stream/test_position.c', 'stream/test_property.c', 'stream/test_switch.c'),
    'shares': 3,
  },
  'gateway-integration': {'sources': files('subscribers/test_subscriber.c'), 'links': [gateway]},
  'gateway-unit': {
    'sources': files('unit/main.c', 'unit/http/test_admission.c', 'unit/stream/test_frame.c', 'unit/http/test_http.c',
      'unit/http/test_parameter_name.c', 'unit/stream/test_replay.c', 'unit/stream/test_resume.c', 'unit/stream/test_ring.c',
      'unit/stream/test_stream.c', 'unit/test_outage.c', 'unit/test_report.c', '../support/source_memory.c'),
    'links': [gateway],
  },
}
