# The keys are explained in tests/meson.build.

test_programs += {'work-integration': {
  'sql_only': true,
  'sources': files(
    'main.c',
    'world.c',
    'test_functions.c',
    'test_history.c',
    'test_locks.c',
    'test_order_mark.c',
    'test_pass.c',
    'test_short_ways.c',
    'test_statements.c',
  ),
  'links': [relay_dependency, dispatcher_dependency, gateway],
  'shares': 2,
}}
