# The keys are explained in tests/meson.build.

test_programs += {'portal-unit': {
  'sources': files('test_customers.c'),
  'links': [portal],
}}

test_scripts += {'portal-integration': {
  'sql_only': true,
  'sources': files('sql/attempts.test.mjs', 'sql/columns.test.mjs', 'sql/defaults.test.mjs', 'sql/links.test.mjs', 'sql/tests.test.mjs'),
  'needs': ['npm'],
}}

test_scripts += {'portal_process-e2e': {
  'sources': files('fairness.test.mjs', 'process.test.mjs', 'routes.test.mjs'),
  'needs': ['npm'],
  'suites': ['portal'],
}}

test_scripts += {'portal_migrations-e2e': {
  'sources': files('migrations.test.mjs'),
  'needs': ['npm'],
  'suites': ['portal'],
}}

test_scripts += {'portal_expiry-e2e': {
  'sources': files('expiry.test.mjs', 'month.test.mjs'),
  'needs': ['npm'],
  'suites': ['portal', 'long'],
}}

# .ci/release installs the program and runs this.
test_scripts += {'schemathesis-e2e': {
  'sources': files('schemathesis.test.mjs'),
  'needs': ['npm'],
  'suites': ['named'],
}}

test_scripts += {'generated_client-e2e': {
  'sources': files('generated_client.test.mjs'),
  'needs': ['npm', 'openapi_generator'],
  'suites': ['named'],
}}

test_scripts += {'portal-browser': {
  'sources': files('page.test.mjs'),
  'needs': ['browser', 'npm'],
}}

test_scripts += {'portal_guide-e2e': {
  'sources': files('guide.test.mjs'),
  'needs': ['npm'],
  'suites': ['portal', 'docs', 'long'],
}}
