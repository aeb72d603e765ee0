# The keys are explained in tests/meson.build.

test_scripts += {'timers-e2e': {
  'sources': files(
    'commands.test.mjs', 'cron.test.mjs', 'neighbours.test.mjs', 'relays.test.mjs', 'rules.test.mjs', 'teams.test.mjs',
    'latest_only.test.mjs',
  ),
  'needs': ['npm'],
}}
