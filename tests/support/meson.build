# The keys are explained in tests/meson.build.

test_programs += {'fixture-integration': {
  'sources': files('test_fixture.c'),
}}

test_scripts += {'neighbours-unit': {
  'sources': files('neighbours.test.mjs'),
  'needs': ['node'],
  'suites': ['long'],
}}
