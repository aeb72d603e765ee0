# The keys are explained in tests/meson.build.

test_scripts += {'python-e2e': {
  'sources': files('../worker/scenarios.test.mjs'),
  'needs': ['npm'],
  'variables': ['ROWBELL_TEST_WORKER=python'],
}}

test_scripts += {'python_package-e2e': {
  'sources': files('package.test.mjs'),
  'needs': ['npm', 'python'],
  'suites': ['python', 'long'],
}}

test_scripts += {'python_django-e2e': {
  'sources': files('django.test.mjs'),
  'needs': ['npm', 'python'],
  'suites': ['python', 'long'],
}}
