# The keys are explained in tests/meson.build.

test_programs += {'batches-unit': {
  'sources': files('test_batches.c'),
  'links': [dispatcher_dependency],
}}

test_scripts += {'batches-e2e': {
  'sources': files('batches.test.mjs'),
  'needs': ['npm'],
}}
