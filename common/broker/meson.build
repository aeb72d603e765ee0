# A library of its own, so that relays and gateways load no broker's client.
broker_sources = files('broker.c', 'broker_driver.c', 'broker_message.c', 'broker_target.c',
  'broker_identity.c', 'broker_row.c', 'broker_send.c', 'redis/redis_driver.c', 'redis/redis_link.c')
broker_arguments = []
if rdkafka.found()
  broker_sources += files('kafka/kafka_driver.c', 'kafka/kafka_fence.c', 'kafka/kafka_producer.c')
  broker_arguments += '-DROWBELL_KAFKA=1'
endif
if nats.found()
  broker_sources += files('nats/nats_driver.c')
  broker_arguments += '-DROWBELL_NATS=1'
endif
broker_libraries = [common, rdkafka, nats, dependency('threads')]
brokers = declare_dependency(dependencies: broker_libraries,
  link_with: static_library('rowbell-brokers', broker_sources, include_directories: root, c_args: [strict, broker_arguments],
    dependencies: broker_libraries))
