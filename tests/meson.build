# Every test is a row of one of two tables, in the meson.build of its folder. A row's name is SUITE-LEVEL, and
# `dev/test --suite` takes either part. The levels are unit, integration, e2e and browser (docs/internals/testing.md).
#
# Both tables have these keys:
#   sources    its files
#   suites     other suites that it belongs to. 'long': a default run leaves it out. 'named': it runs only if --suite names it.
#              'slow': its long tests cost minutes, so .ci/run leaves them to .ci/release
#   sql_only   it tests only SQL, so builds with sanitizers leave it out
# A row of test_programs is one Check suite in C:
#   links      what it needs besides common/ and tests/support
#   logins     it also runs as two restricted logins (support/fixture.h): with --long, or if it is 'short', always as the owner
#   shares     its tests are divided among this many processes, which start before other programs (support/suite.c)
# Each source in test_scripts is a process of its own: a file for the test runner of Node, or a program.
#   needs      what dev/test installs or starts for it (need_install there)
#   arguments  of a program
#   variables  of its environment, as NAME=VALUE
test_programs = {}
test_scripts = {}
foreach folder : ['age', 'applications', 'apply', 'archive', 'backfill', 'batches', 'broker', 'browser', 'browsers',
                  'capture', 'cli', 'client', 'common', 'console', 'contract',
                  'deliveries', 'deploys', 'dispatcher', 'docs', 'erasure', 'examples', 'frameworks', 'fuzz', 'gateway', 'guest',
                  'hosted', 'hostile', 'import', 'index', 'markers', 'migrate', 'net', 'oauth', 'objects', 'package',
                  'portal', 'python', 'reconcile', 'relay', 'restore', 'serve', 'sim',
                  'status', 'support', 'surface', 'templates', 'tenants', 'timers', 'tracking', 'unit',
                  'upgrade', 'values', 'webhook', 'work', 'worker']
  subdir(folder)
endforeach

if get_option('b_sanitize') != 'none'
  strict += '-DSANITIZED'
endif
check = dependency('check')
support_libraries = [pq, curl, uv, hiredis, json, check, dependency('libssl'), dependency('libcrypto'), dependency('threads')]
support = declare_dependency(
  link_with: static_library('rowbell-test-support',
    'support/cluster.c',
    'support/daemon.c',
    'support/dns_server.c',
    'support/fixture_db.c',
    'support/gateway.c',
    'support/loop.c',
    'support/memory.c',
    'support/pgbouncer.c',
    'support/port.c',
    'support/receiver.c',
    'support/redis_server.c',
    'support/script_server.c',
    'support/search_fake.c',
    'support/search_model.c',
    'support/search_model_bulk.c',
    'support/search_model_meilisearch.c',
    'support/search_real.c',
    'support/skip.c',
    'support/sse_client.c',
    'support/suite.c',
    'support/tcp_proxy.c',
    'support/tinyproxy.c',
    'support/tls_server.c',
    include_directories: root, dependencies: support_libraries,
    c_args: strict + ['-DSOURCE_ROOT="' + meson.project_source_root() + '"']),
  compile_args: '-DSOURCE_ROOT="' + meson.project_source_root() + '"',
  # Gold, where it is installed, links a test in a fifth of the time.
  link_args: ['-Wl,--wrap=_tcase_add_test', cc.get_supported_link_arguments('-fuse-ld=gold')],
  include_directories: root,
  dependencies: support_libraries)

foreach name, row : test_programs
  if row.get('sql_only', false) and get_option('b_sanitize') != 'none'
    continue
  endif
  suites = [name.split('-')[1], name.split('-')[0]] + row.get('suites', [])
  # Tests with a server wait for it. Without optimization they compile in half the time.
  program = executable('test-' + name, row['sources'], dependencies: [support, common] + row.get('links', []), c_args: strict,
    override_options: suites.contains('unit') ? [] : ['optimization=0'])
  guest_suites = suites + (suites.contains('guest') ? [] : ['guest'])
  # For each way to run it: its suites, its needs and its variables.
  ways = {'': [suites, suites.contains('unit') ? '' : 'server', []]}
  if row.has_key('logins')
    ways += {
      '-owner': [guest_suites + ['owner_login'] + (row['logins'] == 'short' ? [] : ['repeated']), 'server owner_server',
                 ['ROWBELL_TEST_LOGIN=owner', 'ROWBELL_TEST_WAKE=poll']],
      '-no-roles': [guest_suites + ['no_roles', 'repeated'], 'server no_roles_server', ['ROWBELL_TEST_LOGIN=no-roles']],
    }
  endif
  if suites.contains('index')
    ways += {'-engines': [['engines', 'named'], 'server engines', []]}
  endif
  if suites.contains('broker')
    ways += {'-rabbitmq': [['rabbitmq', 'named'], 'server rabbitmq', ['ROWBELL_TEST_ONLY_RABBITMQ=1']]}
    ways += {'-sqs': [['sqs', 'named'], 'server moto', ['ROWBELL_TEST_ONLY_SQS=1']]}
  endif
  foreach suffix, way : ways
    of = suffix in ['-rabbitmq', '-sqs'] ? 1 : row.get('shares', 1) # its tests take turns at one server
    foreach share : range(1, of + 1)
      test(name + suffix + (of > 1 ? '-@0@'.format(share) : ''), program, suite: way[0], priority: 2 * of, timeout: 1200,
        env: way[2] + ['ROWBELL_TEST_NEEDS=' + way[1], 'ROWBELL_TEST_SHARE=@0@/@1@'.format(share, of)])
    endforeach
  endforeach
endforeach

fs = import('fs')
run_node = find_program('support/run_node.sh')
foreach name, row : test_scripts
  if row.get('sql_only', false) and get_option('b_sanitize') != 'none'
    continue
  endif
  foreach source : row['sources']
    file = fs.name(source)
    is_node = file.endswith('.mjs')
    # Meson would have the C library fill all memory that Node, Chromium and their servers allocate.
    test(name + '-' + file.split('.')[0], is_node ? run_node : find_program(source), args: is_node ? source : row.get('arguments', []),
      suite: [name.split('-')[1], name.split('-')[0]] + row.get('suites', []), priority: 7, timeout: 1800,
      workdir: meson.project_source_root(),
      env: ['MALLOC_PERTURB_=0', 'ROWBELL_TEST_NEEDS=' + ' '.join(row.get('needs', []) + (is_node ? ['server'] : []))]
        + row.get('variables', []))
  endforeach
endforeach
