# The keys are explained in tests/meson.build.

test_programs += {'status-integration': {
  'sources': files('test_status.c'),
  'links': [dispatcher_dependency],
}}

test_programs += {'dropped-integration': {
  'sources': files('test_dropped.c'),
  'suites': ['status', 'long'],
  'sql_only': true,
}}

test_scripts += {'night-e2e': {
  'sources': files('night/night.test.mjs', 'night/rules.test.mjs'),
  'needs': ['node', 'promtool'],
  'suites': ['long', 'slow'],
}}
