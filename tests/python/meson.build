# The keys are explained in tests/meson.build.

short_scripts += [
  'python/scenarios.test.mjs',
]

test_scripts += {
  'python/django.test.mjs': {'needs': ['python']},
  'python/package.test.mjs': {'needs': ['python']},
  'python/scenarios.test.mjs': {'source': 'schema/workers/scenarios.test.mjs', 'variables': ['ROWBELL_TEST_WORKER=python']},
  'python/serializer.test.mjs': {'needs': ['python']},
}
