# The keys are explained in tests/meson.build.

test_programs += {
  'portal-unit': {'sources': files('test_customers.c'), 'links': [portal]},
}

short_scripts += [
  'portal/page.test.mjs', 'portal/process.test.mjs',
  'portal/pull.test.mjs',
  'portal/sql/attempts.test.mjs', 'portal/sql/columns.test.mjs', 'portal/sql/links.test.mjs',
  'portal/sql/tests.test.mjs', 'portal/sql/type_bodies.test.mjs',
]

test_scripts += {
  'portal/editing.test.mjs': {'level': 'browser', 'needs': ['browser']},
  'portal/generated_client.test.mjs': {'suites': ['generated_client', 'named'], 'needs': ['openapi_generator']},
  'portal/guide.test.mjs': {'suites': ['docs']},
  'portal/log_page.test.mjs': {'level': 'browser', 'needs': ['browser']},
  'portal/page.test.mjs': {'level': 'browser', 'needs': ['browser']},
  'portal/portal_proxy.test.mjs': {'needs': ['browser']},
  'portal/recovery.test.mjs': {'needs': ['browser']},
  'portal/schemathesis.test.mjs': {'suites': ['schemathesis', 'named']},
  'portal/sql/': {'level': 'integration', 'sql_only': true},
}
