# The keys are explained in tests/meson.build.

test_programs += {'backfill-e2e': {
  'sources': files(
    'main.c',
    'world.c',
    'test_backfill.c',
    'test_mirror.c',
    'test_neighbours.c',
    '../values/world.c',
    '../worker/world.c',
  ),
  'suites': ['dispatcher', 'backfill'],
  'logins': 'long',
}}
