# The keys are explained in tests/meson.build.

test_scripts += {
  'python/': {'suites': ['python', 'named'], 'needs': ['python']},
  'python/scenarios.test.mjs': {'source': 'schema/workers/scenarios.test.mjs', 'variables': ['ROWBELL_TEST_WORKER=python']},
}
