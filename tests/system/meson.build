# The keys are explained in tests/meson.build.

test_programs += {
  'disturbed-e2e': {'sources': files('guest/test_disturbed.c', '../cli/world.c'), 'suites': ['guest'], 'shares': 3},
  'guest-integration': {'sources': files('guest/test_guest.c'), 'suites': ['guest'], 'logins': 'short'},
  'pooler-e2e': {'sources': files('guest/test_pooler.c', '../cli/world.c'), 'suites': ['guest'], 'links': [cli_dependency]},
  'conditions-e2e': {'sources': files('hostile/test_conditions.c'), 'suites': ['hostile']},
  'dns-e2e': {'sources': files('hostile/test_dns.c', '../dispatcher/world.c'), 'suites': ['hostile', 'long']},
  'fuzz-integration': {'sources': files('hostile/test_fuzz_conditions.c'), 'suites': ['hostile', 'fuzz'], 'sql_only': true},
  'hostile-integration': {'sources': files('hostile/test_hostile.c'), 'suites': ['hostile'], 'sql_only': true, 'logins': 'short'},
  'hostile_backfill-e2e': {
    'sources': files('hostile/test_backfill.c', '../schema/backfill/world.c', '../schema/values/world.c',
      '../schema/workers/world.c'),
    'suites': ['hostile'],
  },
  'hostile_caller-integration': {'sources': files('hostile/test_caller.c'), 'suites': ['hostile'], 'sql_only': true},
  'hostile_capture-integration': {
    'sources': files('hostile/test_capture.c'),
    'suites': ['hostile'], 'sql_only': true, 'logins': 'long', 'shares': 3,
  },
  'hostile_functions-integration': {'sources': files('hostile/test_functions.c'), 'suites': ['hostile'], 'sql_only': true},
  'hostile_gateway-e2e': {'sources': files('hostile/test_gateway.c', '../gateway/world.c'), 'suites': ['hostile']},
  'hostile_index-integration': {
    'sources': files('hostile/test_index.c'),
    'suites': ['hostile'], 'sql_only': true, 'against': ['engines'],
  },
  'hostile_locks-e2e': {'sources': files('hostile/test_locks.c', '../dispatcher/world.c'), 'suites': ['hostile']},
  'hostile_migrate-e2e': {'sources': files('hostile/test_migrate.c'), 'suites': ['hostile'], 'shares': 2},
  'hostile_notify-e2e': {'sources': files('hostile/test_notify.c', '../dispatcher/world.c'), 'suites': ['hostile']},
  'hostile_rights-integration': {'sources': files('hostile/test_rights.c'), 'suites': ['hostile'], 'sql_only': true},
  'hostile_values-e2e': {
    'sources': files('hostile/test_values.c', '../schema/values/world.c', '../schema/workers/world.c'),
    'suites': ['hostile'],
  },
  'owners-integration': {'sources': files('hostile/test_owners.c'), 'suites': ['hostile', 'long']},
  'portal-e2e': {'sources': files('hostile/test_portal.c'), 'suites': ['hostile']},
  'elsewhere-e2e': {'sources': files('restore/test_elsewhere.c', 'restore/world.c'), 'suites': ['slow']},
  'restore-e2e': {
    'sources': files('restore/main.c', 'restore/world.c', 'restore/test_dumps.c', 'restore/test_older.c',
      'restore/test_without_data.c'),
    'suites': ['guest', 'long', 'slow'], 'shares': 2,
  },
  'work-integration': {
    'sources': files('work/main.c', 'work/world.c', 'work/test_functions.c', 'work/test_history.c', 'work/test_locks.c',
      'work/test_order_mark.c', 'work/test_pass.c', 'work/test_short_ways.c', 'work/test_statements.c'),
    'sql_only': true, 'links': [relay_dependency, dispatcher_dependency, gateway], 'shares': 2,
  },
}

executable('guest-application', 'guest/application.c', dependencies: [pq, dependency('threads')], c_args: strict)

short_scripts += [
  'system/reconcile/mirror.test.mjs', 'system/reconcile/pace.test.mjs', 'system/reconcile/report.test.mjs',
  'system/reconcile/schedule.test.mjs', 'system/reconcile/shop_report.test.mjs',
]

test_scripts += {
  'system/cluster/': {'own_runner': true},
  'system/age/': {'suites': ['age', 'named']},
  'system/costs/figures.test.mjs': {'level': 'unit'},
  'system/costs/recorded.test.mjs': {'suites': ['named']},
  'system/drift/': {'sql_only': true},
  'system/examples/': {'level': 'browser', 'needs': ['browser']},
  'system/guest/guest.sh': {'suites': ['guest', 'slow'], 'arguments': [meson.project_build_root(), '--any-speed']},
  'system/markers/': {'level': 'integration', 'suites': ['hostile'], 'sql_only': true},
  'system/reconcile/': {'level': 'unit'},
}
