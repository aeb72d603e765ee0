# The keys are explained in tests/meson.build.

if rdkafka.found() and nats.found() and rabbitmq.found()
  test_programs += {'broker-e2e': {
    'sources': files(
      'rabbitmq_server.c',
      'servers.c',
      'world.c',
      'sqs/server.c',
      'sqs/test_rules.c',
      'sqs/test_sqs.c',
      'test_access.c',
      'test_copies.c',
      'test_destinations.c',
      'test_drivers.c',
      'test_faults.c',
      'test_messages.c',
      'test_rabbitmq.c',
      'test_redis.c',
      'test_scopes.c',
      'test_settings.c',
      'test_waves.c',
    ),
    'links': [brokers],
    'shares': 4,
  }}
endif

test_scripts += {'kafka-e2e': {
  'sources': files('kafka/sink.test.mjs', 'kafka/three_by_three.test.mjs'),
  'needs': ['npm', 'kafka'],
  'suites': ['named'],
}}
