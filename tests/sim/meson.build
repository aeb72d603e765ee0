test_programs += {'sim_relay-unit': {
  'sources': files('sim.c', 'relay/node.c', 'relay/outbox.c', 'relay/test_relay.c'),
  'links': [relay_dependency],
  'suites': ['sim', 'relay'],
}}
