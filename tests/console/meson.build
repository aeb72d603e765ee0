# The keys are explained in tests/meson.build.

test_programs += {'console-e2e': {
  'sources': files('test_console.c', '../cli/world.c'),
  'logins': 'long',
}}

test_programs += {'shown-e2e': {
  'sources': files('test_shown.c', '../cli/world.c'),
  'suites': ['console'],
}}
