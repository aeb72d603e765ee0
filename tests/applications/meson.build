# The keys are explained in tests/meson.build.

test_scripts += {'applications-e2e': {
  'sources': files('pretix.test.mjs', 'redmine.test.mjs'),
  'needs': ['npm', 'applications'],
  'suites': ['named'],
  'variables': ['ROWBELL_TEST_OWN_NETWORK=1'],
}}

test_scripts += {'gitea-e2e': {
  'sources': files('gitea.test.mjs'),
  'needs': ['npm', 'gitea'],
  'suites': ['applications', 'named'],
  'variables': ['ROWBELL_TEST_OWN_NETWORK=1'],
}}
