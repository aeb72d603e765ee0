# The keys are explained in tests/meson.build.

test_scripts += {'archive-e2e': {
  'sources': files('archive.test.mjs', 'release.test.mjs'),
  'needs': ['npm', 'archive', 'wheel'],
  'suites': ['named'],
}}

test_scripts += {'arm64-e2e': {
  'sources': files('arm64.test.mjs'),
  'needs': ['npm', 'emulator'],
  'suites': ['named'],
}}
