# The keys are explained in tests/meson.build.

test_scripts += {
  'go/': {'suites': ['go', 'named'], 'needs': ['go']},
  'go/scenarios.test.mjs': {'source': 'schema/workers/scenarios.test.mjs', 'variables': ['ROWBELL_TEST_WORKER=go']},
}
