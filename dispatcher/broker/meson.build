sink_sources += files('destinations.c', 'errand.c', 'sink_broker.c')
sink_libraries += brokers
