# The keys are explained in tests/meson.build.

test_programs += {
  'fixture-integration': {'sources': files('test_fixture.c')},
}

test_scripts += {
  'support/neighbours.test.mjs': {'level': 'unit'},
}
