sink_sources += files(
  'index_batch.c',
  'index_bulk.c',
  'index_engine.c',
  'index_io.c',
  'index_meilisearch.c',
  'index_outcome.c',
  'index_queue.c',
  'index_target.c',
  'index_walk.c',
  'index_write.c',
  'sink_index.c',
)
sink_statements += files(
  'sql/index_read.sql',
  'sql/index_read_keys.sql',
  'sql/index_walk_open.sql',
  'sql/index_walk_rows.sql',
  'sql/index_walk_save.sql',
  'sql/index_walk_step.sql',
  'sql/index_write.sql',
)
