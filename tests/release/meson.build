# The keys are explained in tests/meson.build.

test_programs += {
  'upgrade-e2e': {'sources': files('upgrade/test_upgrade.c', '../cli/world.c')},
}

short_scripts += [
  'release/package/compose_files.test.mjs', 'release/package/env_file.test.mjs',
  'release/package/version.test.mjs',
  'release/upgrade/locks.test.mjs',
]

test_scripts += {
  'release/compose/': {'own_runner': true},
  'release/applications/': {
    'suites': ['applications', 'named'],
    'needs': ['applications'], 'variables': ['ROWBELL_TEST_OWN_NETWORK=1'],
  },
  'release/applications/gitea.test.mjs': {'needs': ['gitea']},
  'release/archive/': {'suites': ['archive', 'named'], 'needs': ['archive', 'wheel']},
  'release/archive/arm64.test.mjs': {'suites': ['arm64', 'named'], 'needs': ['emulator']},
  'release/browsers/': {'level': 'browser', 'suites': ['browsers', 'named'], 'needs': ['browsers', 'fonts']},
  'release/frameworks/': {'suites': ['frameworks', 'named'], 'needs': ['frameworks', 'python']},
  'release/frameworks/paths.test.mjs': {'level': 'browser', 'needs': ['frameworks', 'python', 'browser']},
  'release/kubernetes/': {'suites': ['kubernetes', 'named'], 'needs': ['kubernetes']},
  'release/opentelemetry/': {'suites': ['opentelemetry', 'named'], 'needs': ['opentelemetry', 'python']},
  'release/package/': {'suites': ['package']},
  'release/package/compose_files.test.mjs': {'level': 'unit'},
  'release/package/installed/': {'suites': ['package', 'named']},
}
