# The keys are explained in tests/meson.build.

test_programs += {'objects-e2e': {
  'sources': files('test_building.c', 'shop.c'),
  'logins': 'long',
  'shares': 2,
}}

test_programs += {'objects_waiting-e2e': {
  'sources': files('test_waiting.c', 'shop.c'),
  'suites': ['objects'],
}}

test_programs += {'objects_model-e2e': {
  'sql_only': true,
  'sources': files('test_model.c', 'shop.c'),
  'suites': ['objects'],
}}

test_scripts += {
  'object_delivery-e2e': {'sources': files('delivery.test.mjs'), 'suites': ['objects'], 'needs': ['npm']},
  'object_migrations-e2e': {'sources': files('migrations.test.mjs'), 'suites': ['objects', 'long'], 'needs': ['npm']},
  'compute-e2e': {'sources': files('compute.test.mjs'), 'suites': ['objects', 'long'], 'needs': ['npm']},
  'stranded-e2e': {'sources': files('stranded.test.mjs'), 'suites': ['objects', 'long'], 'needs': ['npm']},
  'spared_work-e2e': {'sources': files('spared_work.test.mjs'), 'suites': ['objects', 'long'], 'needs': ['npm']},
  'warm-e2e': {'sources': files('warm.test.mjs'), 'suites': ['objects', 'long'], 'needs': ['npm']},
  'source_notes-integration': {
    'sql_only': true,
    'sources': files('notes.test.mjs'),
    'suites': ['objects', 'long'],
    'needs': ['npm'],
  },
  'object_subscribers-integration': {
    'sql_only': true,
    'sources': files('subscribing.test.mjs'),
    'suites': ['objects', 'long'],
    'needs': ['npm'],
  },
}
