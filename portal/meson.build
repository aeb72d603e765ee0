subdir('page')

portal_sql = custom_target('portal-sql',
  input: files('sql/identify.sql', 'sql/login_check.sql', 'sql/request.sql'),
  output: ['sql.c', 'sql.h'],
  command: [embed, 'statements', '@OUTPUT@', '@INPUT@'])

portal_files = custom_target('portal-files',
  input: files('openapi.json') + portal_page_files,
  output: ['files.c', 'files.h'],
  command: [embed, 'files', 'portal_files', '@OUTPUT@', '@INPUT@'])

# Everything but main, so that tests link it.
portal_library = static_library('rowbell-portal',
  'api.c',
  'brand.c',
  'config.c',
  'customers.c',
  'input.c',
  'job_watch.c',
  'metrics.c',
  'pool.c',
  'reply.c',
  'routes.c',
  'site.c',
  portal_sql, portal_files,
  include_directories: root, dependencies: common, c_args: strict)
portal = declare_dependency(link_with: portal_library, dependencies: common)

portal_program = executable('rowbell-portal', 'main.c', dependencies: portal, c_args: strict, install: true)
