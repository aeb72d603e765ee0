# Each file NAME.test.mjs is a test program of its own, which needs no row: it is long, has the level e2e, and gets PostgreSQL,
# Redis and the packages of npm. The meson.build of each folder adds to three lists:
#
# short_scripts: the files that a default run includes, as paths from here.
# test_scripts: what a file needs besides, or all files of a FOLDER/. A later row replaces the keys of an earlier one.
#   level       unit, integration, e2e or browser (docs/internals/testing.md)
#   needs       what dev/test installs or starts for it (need_install there)
#   variables   of its environment, as NAME=VALUE
#   source      the file that runs under this name
#   arguments   of a script that is not JavaScript
#   own_runner  a script of dev/ runs it, and meson does not
# test_programs: the programs in C, each one Check suite. A row's name ends in its level.
#   sources     its files
#   links       what it needs besides common/ and tests/support
#   logins      it also runs as two restricted logins (support/fixture.h): with --long, or if it is 'short', always as the owner
#   shares      its tests are divided among this many processes, which start before other programs (support/suite.c)
#   against     the suites that run it again with real servers: engines, rabbitmq or sqs
# Both tables have these keys:
#   suites      those that it belongs to, for `dev/test --suite`. 'long': a default run leaves it out. 'named': it runs only if it is
#               asked for. 'slow': its long tests cost minutes, so .ci/run leaves them to .ci/release
#   sql_only    it tests only SQL, so builds with sanitizers leave it out
short_scripts = []
test_scripts = {}
test_programs = {}
# Tests of one priority start in this order, so the folders whose tests take or wait longest come first.
foreach folder : ['common', 'system', 'release', 'schema', 'cli', 'dispatcher', 'portal', 'docs', 'gateway', 'relay', 'python',
                  'go', 'client', 'fuzz', 'support']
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

# Their needs and variables.
real_servers = {
  'engines': ['server engines', []],
  'rabbitmq': ['server rabbitmq', ['ROWBELL_TEST_ONLY_RABBITMQ=1']],
  'sqs': ['server moto', ['ROWBELL_TEST_ONLY_SQS=1']],
}
foreach name, row : test_programs
  is_left_out = row.get('sql_only', false) and get_option('b_sanitize') != 'none'
  suites = [name.split('-')[1]] + row.get('suites', [])
  # Tests with a server wait for it. Without optimization they compile in half the time.
  program = executable('test-' + name, row['sources'], dependencies: [support, common] + row.get('links', []), c_args: strict,
    override_options: suites.contains('unit') ? [] : ['optimization=0'], build_by_default: not is_left_out)
  if is_left_out # clang-tidy still needs its commands
    continue
  endif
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
  foreach suite : row.get('against', [])
    ways += {'-' + suite: [[suite, 'named']] + real_servers[suite]}
  endforeach
  foreach suffix, way : ways
    of = suffix in ['-rabbitmq', '-sqs'] ? 1 : row.get('shares', 1) # its tests take turns at one server
    foreach share : range(1, of + 1)
      test(name + suffix + (of > 1 ? '-@0@'.format(share) : ''), program, suite: way[0], priority: 2 * of, timeout: 1200,
        env: way[2] + ['ROWBELL_TEST_NEEDS=' + way[1], 'ROWBELL_TEST_SHARE=@0@/@1@'.format(share, of)])
    endforeach
  endforeach
endforeach

# The function build of dev/lib.sh compares this list with the checkout, because meson does not notice a new file.
find_scripts = find_program('support/find_scripts.sh')
configure_file(output: 'scripts.txt', command: find_scripts, capture: true)
scripts = run_command(find_scripts, check: true).stdout().split()
foreach name : test_scripts.keys()
  scripts += name.endswith('/') or name in scripts ? [] : name
endforeach
foreach name : short_scripts
  assert(name in scripts, 'short_scripts: there is no tests/' + name)
endforeach

run_node = find_program('support/run_node.sh')
foreach name : scripts
  row = {}
  foreach path, keys : test_scripts
    row += name.startswith(path) ? keys : {}
  endforeach
  if row.get('own_runner', false) or (row.get('sql_only', false) and get_option('b_sanitize') != 'none')
    continue
  endif
  source = files(row.get('source', name))
  is_node = name.endswith('.mjs')
  suites = [row.get('level', 'e2e')] + row.get('suites', [])
  # Meson would have the C library fill all memory that Node, Chromium and their servers allocate.
  test(name, is_node ? run_node : find_program(source), args: is_node ? source : row.get('arguments', []),
    suite: suites + (name in short_scripts or 'named' in suites ? [] : ['long']), priority: 7, timeout: 1800,
    workdir: meson.project_source_root(),
    env: ['MALLOC_PERTURB_=0', 'ROWBELL_TEST_NEEDS=' + ' '.join(row.get('needs', []) + (is_node ? ['npm', 'server'] : []))]
      + row.get('variables', []))
endforeach
