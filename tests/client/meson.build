# The keys are explained in tests/meson.build.

short_scripts += [
  'client/client.test.mjs', 'client/eventsource.test.mjs', 'client/live.test.mjs', 'client/rows.test.mjs', 'client/tabs.test.mjs',
  'client/life_cycle.test.mjs', 'client/browser/demo.test.mjs',
]

test_scripts += {
  'client/': {'level': 'unit'},
  'client/browser/': {'level': 'browser', 'needs': ['browser']},
}
