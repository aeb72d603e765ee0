# A test program is one Check suite at one level: unit (only the code), integration (PostgreSQL, Redis) or e2e (our binaries).
# Each folder adds its programs to this table, named SUITE-LEVEL. `dev/test --suite relay` runs all programs of the suite relay.
#   sources  its files
#   links    what it needs besides common/ and tests/support
#   suites   other suites that it belongs to; a default run leaves out 'long'
#   logins   it also runs as two restricted logins (support/fixture.h). 'long': only with --long; 'short': the owner login always runs
#   sql_only it tests only SQL, so builds with sanitizers leave it out
#   shares   its tests are divided among this many processes, which start before other programs (support/suite.c)
test_programs = {}
subdir('unit')
subdir('integration')
subdir('e2e')
subdir('hostile')
subdir('sim')

# What reads bytes from outside: a target for each, tests/fuzz/fuzz_NAME.c with seeds/NAME and dict/NAME, and what it links
# besides common. With -Dfuzz=true (dev/fuzz) each is a program of libFuzzer; else all are one test that runs their seeds.
fuzz_targets = [
  ['config', []],
  ['egress', []],
  ['gateway', [gateway]],
  ['http_answer', []],
  ['http_framing', []],
  ['http_request', []],
  ['index_answer', [dispatcher_dependency]],
  ['jwt', [gateway]],
  ['outcome', [dispatcher_dependency]],
  ['pem', [gateway]],
  ['redis', []],
  ['seal', []],
  ['sse', [cli_dependency]],
  ['stream_message', []],
  ['text', [dispatcher_dependency, gateway]],
  ['url', []],
  ['webhook', []],
  ['yaml', [cli_dependency]],
]
fuzz_sources = []
fuzz_dependencies = []
fuzz_names = ''
foreach row : fuzz_targets
  fuzz_sources += files('fuzz/fuzz_' + row[0] + '.c')
  fuzz_dependencies += row[1]
  fuzz_names += ' TARGET(' + row[0] + ')'
  if get_option('fuzz')
    executable('fuzz-' + row[0], 'fuzz/fuzz_engine.c', 'fuzz/fuzz_' + row[0] + '.c', dependencies: [common] + row[1],
      c_args: strict + ['-DTARGET=fuzz_' + row[0]], link_args: '-fsanitize=fuzzer')
  endif
endforeach
fuzz_dependencies += declare_dependency(compile_args: '-DTARGETS=' + fuzz_names)
test_programs += {'fuzz-unit': {'sources': ['fuzz/fuzz_seeds.c', fuzz_sources], 'links': fuzz_dependencies}}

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
  link_args: '-Wl,--wrap=_tcase_add_test',
  include_directories: root,
  dependencies: support_libraries)

foreach name, row : test_programs
  if row.get('sql_only', false) and get_option('b_sanitize') != 'none'
    continue
  endif
  program = executable('test-' + name, row['sources'], dependencies: [support, common] + row.get('links', []), c_args: strict)
  suites = [name.split('-')[1], name.split('-')[0]] + row.get('suites', [])
  guest_suites = suites + (suites.contains('guest') ? [] : ['guest'])
  logins = {'': [suites, []]}
  if row.has_key('logins')
    logins += {
      '-owner': [guest_suites + ['owner_login'] + (row['logins'] == 'short' ? [] : ['long']), ['ROWBELL_TEST_LOGIN=owner', 'ROWBELL_TEST_WAKE=poll']],
      '-no-roles': [guest_suites + ['no_roles', 'long'], ['ROWBELL_TEST_LOGIN=no-roles']],
    }
  endif
  of = row.get('shares', 1)
  foreach login, how : logins
    foreach share : range(1, of + 1)
      test(name + login + (of > 1 ? '-@0@'.format(share) : ''), program, suite: how[0],
        env: how[1] + ['ROWBELL_TEST_SHARE=@0@/@1@'.format(share, of)], priority: of, protocol: 'exitcode', timeout: 1200)
    endforeach
  endforeach
endforeach

# The story of a guest: a script, with servers of its own.
executable('guest-application', 'guest/application.c', dependencies: [pq, dependency('threads')], c_args: strict)
test('story-e2e', find_program('guest/guest.sh'), args: [meson.project_build_root(), '--any-speed'], suite: ['e2e', 'guest', 'story', 'long'],
  priority: 10, protocol: 'exitcode', timeout: 600)
