# The keys are explained in tests/meson.build.

test_scripts += {
  'tracking_apply-e2e': {'sources': files('apply.test.mjs'), 'suites': ['tracking']},
  'tracking_backfill-e2e': {'sources': files('backfill.test.mjs'), 'suites': ['tracking', 'long'], 'needs': ['npm']},
  'tracking_like_others-e2e': {
    'sources': files('like_others.test.mjs'), 'suites': ['tracking', 'long'], 'needs': ['npm'],
  },
  'tracking_cases-e2e': {'sources': files('cases.test.mjs'), 'suites': ['tracking', 'long'], 'needs': ['npm']},
  'tracking_model-e2e': {'sources': files('model.test.mjs'), 'suites': ['tracking', 'long'], 'needs': ['npm']},
  'tracking_deploys-e2e': {'sources': files('deploys.test.mjs'), 'suites': ['tracking', 'long']},
}
