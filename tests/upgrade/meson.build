# The keys are explained in tests/meson.build.

test_programs += {'upgrade-e2e': {
  'sources': files('test_upgrade.c', '../cli/world.c'),
}}

test_scripts += {'upgrade-e2e': {
  'sources': files('locks.test.mjs', 'upgrade.test.mjs'),
  'needs': ['npm'],
}}
