table_migrations = [
  '0001_outbox.sql',
  '0002_search.sql',
  '0003_dispatch.sql',
  '0004_aborted.sql',
  '0005_failover.sql',
  '0006_outbox_indexes.sql',
  '0007_capture.sql',
  '0008_conditions.sql',
  '0009_seal_id.sql',
  '0010_stream_keys.sql',
  '0011_owners.sql',
  '0012_index.sql',
  '0013_publications.sql',
  '0014_housekeeping.sql',
  '0015_published.sql',
  '0016_lastval.sql',
  '0017_workers.sql',
  '0018_attempt_errors.sql',
  '0019_rows.sql',
  '0020_processes.sql',
  '0021_bounded_work.sql',
  '0022_history.sql',
  '0023_cheaper_jobs.sql',
  '0024_order_window.sql',
  '0025_replaced_functions.sql',
  '0026_index_warnings.sql',
  '0027_table_changes.sql',
]
add_project_arguments('-DSCHEMA_VERSION=@0@'.format(table_migrations[-1].substring(0, 4).to_int()), language: 'c')

# What `rowbell migrate` runs, in this order.
migration_files = [
  files('roles.sql', 'bootstrap.sql', 'upgrade_before.sql', table_migrations),
  function_files,
  files('upgrade_after.sql'),
  grants_file,
  files('upgrade_owners.sql'),
]
