# What reads bytes from outside: a target for each, tests/fuzz/fuzz_NAME.c with seeds/NAME and dict/NAME, and what it links
# besides common. With -Dfuzz=true (dev/fuzz) each is a program of libFuzzer; else all are one test that runs their seeds.
fuzz_targets = [
  ['config', []],
  ['egress', []],
  ['gateway', [gateway]],
  ['http_answer', []],
  ['http_framing', []],
  ['http_request', []],
  ['import', [cli_dependency]],
  ['index_answer', [dispatcher_dependency]],
  ['jwt', [gateway]],
  ['oauth_token', []],
  ['outcome', []],
  ['pem', [gateway]],
  ['portal', [portal]],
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
  fuzz_sources += files('fuzz_' + row[0] + '.c')
  fuzz_dependencies += row[1]
  fuzz_names += ' TARGET(' + row[0] + ')'
  if get_option('fuzz')
    executable('fuzz-' + row[0], 'fuzz_engine.c', 'fuzz_' + row[0] + '.c', dependencies: [common] + row[1],
      c_args: strict + ['-DTARGET=fuzz_' + row[0]], link_args: '-fsanitize=fuzzer')
  endif
endforeach
fuzz_dependencies += declare_dependency(compile_args: '-DTARGETS=' + fuzz_names)
test_programs += {'fuzz-unit': {'sources': [files('fuzz_seeds.c'), fuzz_sources], 'links': fuzz_dependencies, 'suites': ['fuzz']}}

# Its build, with clang, is its own.
test_scripts += {'fuzz/targets': {'source': '../dev/fuzz', 'level': 'unit', 'suites': ['fuzz', 'named']}}
