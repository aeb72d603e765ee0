# The keys are explained in tests/meson.build.

test_programs += {'worker-e2e': {
  'sources': files(
    'main.c',
    'world.c',
    'test_isolation.c',
    'test_jobs.c',
    'test_kills.c',
    'test_life_cycle.c',
    'test_runner.c',
    'test_subscriptions.c',
    'test_vacuum.c',
  ),
  'logins': 'long',
  'shares': 2,
}}

test_scripts += {'worker-e2e': {
  'sources': files('scenarios.test.mjs'),
  'needs': ['npm'],
}}

test_scripts += {'worker_turns-e2e': {
  'sources': files('fair.test.mjs', 'rate.test.mjs'),
  'needs': ['npm'],
  'suites': ['worker'],
}}

test_scripts += {'worker_node-e2e': {
  'sources': files('guide.test.mjs', 'library.test.mjs'),
  'needs': ['npm'],
  'suites': ['worker', 'long'],
}}
