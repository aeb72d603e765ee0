# The keys are explained in tests/meson.build.

test_scripts += {'timers-e2e': {
  'sources': files('commands.test.mjs', 'cron.test.mjs', 'neighbours.test.mjs', 'relays.test.mjs', 'rules.test.mjs'),
  'needs': ['npm'],
}}

test_scripts += {'timer_options-e2e': {
  'sources': files('latest_only.test.mjs', 'teams.test.mjs'),
  'needs': ['npm'],
  'suites': ['timers', 'long'],
}}
