executable('print-part', 'print_part.c', c_args: strict, dependencies: cli_dependency)
