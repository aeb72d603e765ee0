# The keys are explained in tests/meson.build.

test_programs += {'application_tests-integration': {
  'sources': files('test_application_tests.c'),
  'suites': ['apply'],
  'logins': 'long',
}}

test_scripts += {'apply-e2e': {
  'sources': files('apply.test.mjs', 'objects.test.mjs'),
  'needs': ['npm'],
}}

test_scripts += {'compute_file-e2e': {
  'sources': files('compute.test.mjs'),
  'needs': ['npm'],
  'suites': ['apply', 'long'],
}}

test_scripts += {'derived-e2e': {
  'sources': files('derived.test.mjs'),
  'needs': ['npm'],
  'suites': ['apply', 'long'],
}}

test_scripts += {'sealed_headers-e2e': {
  'sources': files('hidden.test.mjs'),
  'needs': ['npm'],
}}

test_scripts += {'keys-e2e': {
  'sources': files('keys.test.mjs'),
  'needs': ['npm'],
  'suites': ['long'],
}}

test_scripts += {'apply_features-e2e': {
  'sources': files('backfill.test.mjs', 'databases.test.mjs', 'deploy.test.mjs', 'export.test.mjs', 'file.test.mjs',
                   'patterns.test.mjs', 'scopes.test.mjs', 'secrets.test.mjs', 'triggers.test.mjs', 'values.test.mjs'),
  'needs': ['npm'],
  'suites': ['apply', 'long'],
}}

test_scripts += {'dispatcher_grants-e2e': {
  'sources': files('grants.test.mjs'),
  'needs': ['npm'],
  'suites': ['apply', 'long'],
}}
