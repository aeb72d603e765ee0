# The keys are explained in tests/meson.build.

test_programs += {'values-e2e': {
  'sources': files(
    'main.c',
    'world.c',
    'test_batches.c',
    'test_bounds.c',
    'test_capture.c',
    'test_columns.c',
    'test_flaws.c',
    'test_subscriptions.c',
    'test_versions.c',
    '../worker/world.c',
  ),
  'suites': ['capture'],
  'logins': 'long',
}}
