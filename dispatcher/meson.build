dispatcher_sql = custom_target('dispatcher-sql',
  input: files('sql/alert_backlog.sql', 'sql/disable_failing.sql', 'sql/follow_failover.sql', 'sql/housekeeping_lock.sql', 'sql/housekeeping_result.sql', 'sql/list_set_aside.sql', 'sql/prune_attempts.sql',
    'sql/prune_events.sql', 'sql/prune_orphans.sql', 'sql/prune_stream_log.sql', 'store/sql/unblock_subjects.sql',
    'index/sql/index_read.sql', 'index/sql/index_read_keys.sql', 'index/sql/index_walk_open.sql', 'index/sql/index_walk_rows.sql',
    'index/sql/index_walk_save.sql', 'index/sql/index_walk_step.sql', 'index/sql/index_write.sql', 'store/sql/held_survey.sql', 'store/sql/job_claim.sql', 'store/sql/job_claim_ordered.sql', 'store/sql/job_finish.sql', 'store/sql/job_finish_delivered.sql', 'store/sql/job_hold.sql', 'store/sql/job_hold_waiting.sql',
    'store/sql/job_mode.sql', 'store/sql/job_poisoned.sql', 'store/sql/job_promote.sql', 'store/sql/job_release.sql', 'store/sql/job_renew.sql', 'store/sql/job_return.sql', 'store/sql/job_unblock.sql', 'store/sql/lease_cut.sql', 'store/sql/lease_survey.sql',
    'store/sql/session_name.sql', 'store/sql/shard_join.sql', 'store/sql/shard_release.sql', 'store/sql/shard_survey.sql', 'store/sql/shard_take.sql', 'stream/sql/stream_append.sql',
    'stream/sql/stream_fault.sql', 'stream/sql/stream_list.sql', 'stream/sql/stream_lock.sql', 'stream/sql/stream_suspects.sql',
    'store/sql/subscription_changes.sql', 'store/sql/subscription_disable.sql'),
  depend_files: files('store/sql/job_claim_found.sql', 'store/sql/job_finish_ended.sql'),
  output: ['sql.c', 'sql.h'], command: [embed, 'statements', '@OUTPUT@', '@INPUT@'])

dispatcher_library = static_library('dispatcher',
  'lane/clock_watch.c', 'lane/dispatcher.c', 'lane/endpoint.c', 'lane/fair_share.c', 'housekeeper.c', 'index/index_batch.c', 'index/index_bulk.c', 'index/index_meilisearch.c',
  'index/index_target.c', 'index/index_walk.c', 'index/index_write.c', 'lane/job.c', 'lane/job_hints.c', 'store/job_store_pg.c', 'lanes.c', 'webhook/outcome.c', 'lane/ownership.c', 'lane/pace.c', 'store/event_id.c', 'lane/retry_schedule.c', 'lane/round.c',
  'lane/shard.c', 'lane/sink_discard.c', 'index/sink_index.c', 'stream/sink_sse.c', 'webhook/sink_webhook.c', 'lane/waiting.c', dispatcher_sql,
  include_directories: root, c_args: strict, dependencies: common)
dispatcher_dependency = declare_dependency(link_with: dispatcher_library, sources: dispatcher_sql, dependencies: common)
executable('rowbell-dispatcher', 'main.c', include_directories: root, c_args: strict,
  dependencies: dispatcher_dependency, install: true)
