# The client library and the sources of each row of common/rules/brokers.def.
broker_drivers = {
  'kafka': [rdkafka, files('kafka/kafka_compaction.c', 'kafka/kafka_driver.c', 'kafka/kafka_fence.c',
                           'kafka/kafka_producer.c')],
  'nats': [nats, files('nats/nats_driver.c')],
  'redis': [hiredis, files('redis/redis_driver.c', 'redis/redis_link.c', 'redis/redis_nodes.c',
                           'redis/redis_replicas.c')],
  'rabbitmq': [rabbitmq, files('rabbitmq/rabbitmq_driver.c', 'rabbitmq/rabbitmq_link.c')],
  'sqs': [ssl, files('sqs/aws_credentials.c', 'sqs/aws_hosts.c', 'sqs/aws_link.c', 'sqs/aws_signature.c',
                     'sqs/sqs_answer.c', 'sqs/sqs_driver.c', 'sqs/sqs_request.c')],
}

# A library of its own, so that relays and gateways load no broker's client.
broker_sources = files('broker.c', 'broker_driver.c', 'broker_message.c', 'broker_target.c',
  'broker_identity.c', 'broker_send.c', 'broker_socket.c')
broker_arguments = []
broker_libraries = [common, dependency('threads')]
foreach broker_name, driver : broker_drivers
  broker_arguments += '-DBUILT_@0@=@1@'.format(broker_name.to_upper(), driver[0].found().to_int())
  broker_libraries += driver[0]
  broker_sources += driver[0].found() ? driver[1] : []
endforeach
brokers = declare_dependency(dependencies: broker_libraries,
  link_with: static_library('rowbell-brokers', broker_sources, include_directories: root, c_args: [strict, broker_arguments],
    dependencies: broker_libraries))
