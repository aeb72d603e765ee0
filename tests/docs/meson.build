# The keys are explained in tests/meson.build.

test_scripts += {'docs-e2e': {
  'sources': files(
    'embed.test.mjs',
    'examples.test.mjs',
    'figures.test.mjs',
    'firewall.test.mjs',
    'headers.test.mjs',
    'links.test.mjs',
    'reference.test.mjs',
    'schema.test.mjs',
    'wording.test.mjs',
  ),
  'needs': ['npm'],
}}

test_scripts += {'guides-e2e': {
  'sources': files(
    'advice.test.mjs',
    'backfill.test.mjs',
    'brokers.test.mjs',
    'cleanup.test.mjs',
    'commands.test.mjs',
    'dev_psql.test.mjs',
    'dev_test.test.mjs',
    'endpoints.test.mjs',
    'operating.test.mjs',
    'readme.test.mjs',
    'roles.test.mjs',
    'rotation.test.mjs',
    'scaling.test.mjs',
    'shapes.test.mjs',
    'systems.test.mjs',
    'timers.test.mjs',
    'tracking.test.mjs',
    'values.test.mjs',
  ),
  'needs': ['npm'],
  'suites': ['docs', 'long'],
}}
