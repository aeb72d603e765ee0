executable('print-part', 'print_part.c', 'broker_parts.c', 'command_parts.c', 'finding_parts.c', 'option_parts.c',
  'yaml_parts.c', c_args: strict, dependencies: cli_dependency)
