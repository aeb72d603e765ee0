# The keys are explained in tests/meson.build.

test_scripts += {
  'erasure_guide-e2e': {'sources': files('guide.test.mjs'), 'suites': ['erasure'], 'needs': ['npm']},
  'erasure_cases-e2e': {'sources': files('cases.test.mjs'), 'suites': ['erasure', 'long'], 'needs': ['npm']},
}
