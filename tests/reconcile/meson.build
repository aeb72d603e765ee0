# The keys are explained in tests/meson.build.

test_scripts += {'reconcile-unit': {
  'sources': files('mirror.test.mjs', 'pace.test.mjs', 'report.test.mjs', 'schedule.test.mjs', 'shop_report.test.mjs'),
  'needs': ['node'],
}}
