-- Least privilege for each group role. `migrate --no-roles` skips this file. closed.sql has already revoked the privileges of
-- PUBLIC. tests/hostile/rights.txt lists the result.

-- Remove the grants of earlier versions first.
revoke all on all tables in schema rowbell from rowbell_app, rowbell_record, rowbell_publish, rowbell_subscribe, rowbell_index,
  rowbell_relay, rowbell_dispatcher, rowbell_gateway, rowbell_operator;
revoke all on all sequences in schema rowbell from rowbell_app, rowbell_record, rowbell_publish, rowbell_subscribe, rowbell_index,
  rowbell_relay, rowbell_dispatcher, rowbell_gateway, rowbell_operator;
-- ALL FUNCTIONS would also rewrite the functions of each published table, while an upgrade holds its locks.
do $$
declare
  held record;
begin
  for held in
      select a.grantee::regrole as role, string_agg(f.oid::regprocedure::text, ', ') as functions
        from pg_proc f cross join aclexplode(f.proacl) a
       where f.pronamespace = 'rowbell'::regnamespace and f.prokind <> 'p'
         and a.grantee = any ('{rowbell_app, rowbell_record, rowbell_publish, rowbell_subscribe, rowbell_index, rowbell_relay,
                                rowbell_dispatcher, rowbell_gateway, rowbell_operator}'::regrole[])
       group by a.grantee loop
    execute format('revoke all on function %s from %s', held.functions, held.role);
  end loop;
end $$;
-- Also the functions that publish makes later.
alter default privileges revoke execute on functions from public;
grant usage on schema rowbell to public;

-- Applications: functions, no table.
grant execute on function rowbell.record, rowbell.declare_type, rowbell.receipt_status, rowbell.stream_reached to rowbell_record;
-- publish needs this grant, and works only for the owner of a table.
grant execute on function rowbell.publish, rowbell.unpublish to rowbell_publish;
grant execute on function rowbell.set_webhook_default to rowbell_operator;
grant execute on function rowbell.published_options, rowbell.published_settings, rowbell.published_columns, rowbell.primary_key to rowbell_operator;
-- These change only the caller's own subscriptions.
grant execute on function rowbell.add_webhook, rowbell.set_webhook, rowbell.rotate_secret to rowbell_subscribe, rowbell_operator;
grant execute on function rowbell.set_subscription_state, rowbell.remove_subscription, rowbell.set_subscription_owner, rowbell.replay,
  rowbell.requeue_jobs, rowbell.retry_job, rowbell.cancel_job, rowbell.cancel_jobs, rowbell.attempt_log to rowbell_subscribe, rowbell_index, rowbell_operator;
grant execute on function rowbell.job_body, rowbell.job_answers to rowbell_subscribe, rowbell_operator;
grant execute on function rowbell.reassign_owned to rowbell_record, rowbell_subscribe, rowbell_index, rowbell_operator;
grant execute on function rowbell.add_worker, rowbell.set_worker, rowbell.worker_fetch, rowbell.worker_complete, rowbell.worker_fail,
  rowbell.worker_next, rowbell.worker_extend, rowbell.worker_release, rowbell.worker_alone to rowbell_subscribe, rowbell_operator;
-- A broker may be an internal system, so applications get the right to add one by name. set_broker checks it too.
grant execute on function rowbell.add_broker to rowbell_operator;
grant execute on function rowbell.set_broker to rowbell_subscribe, rowbell_operator;
grant execute on function rowbell.add_index, rowbell.set_index, rowbell.rebuild_index to rowbell_index, rowbell_operator;
grant execute on function rowbell.backfill, rowbell.backfill_status, rowbell.set_backfill_state, rowbell.cancel_backfill
  to rowbell_subscribe, rowbell_operator;
-- These show and change only what the caller may manage. Each change also needs the right to its own function.
grant execute on function rowbell.plan, rowbell.plan_steps, rowbell.plan_checked, rowbell.apply, rowbell.apply_subscription, rowbell.export,
  rowbell.export_of to rowbell_record, rowbell_publish, rowbell_subscribe, rowbell_index, rowbell_operator;
-- These search only indexes that belong to one of the caller's roles.
grant execute on function rowbell.search_documents, rowbell.search_documents_of, rowbell.search_prefix, rowbell.search_prefix_of,
  rowbell.search_page to rowbell_app, rowbell_index, rowbell_operator;

grant select on rowbell.migrations to rowbell_relay, rowbell_dispatcher, rowbell_gateway, rowbell_operator;
grant execute on function rowbell.seal_place to rowbell_subscribe, rowbell_index, rowbell_operator;

grant select, update (fanned_out_at, fanout, fanout_via, fanout_attempts, retry_at, poisoned_at, last_error) on rowbell.events to rowbell_relay;
grant select, insert, update, delete on rowbell.events_set_aside to rowbell_relay;
grant select on rowbell.event_types, rowbell.routes, rowbell.status to rowbell_relay;
-- Not settings and secrets.
grant select (id, name, kind, state, types, scope, condition, condition_aside, "coalesce", ordered, created_at, owner) on rowbell.subscriptions
  to rowbell_relay;
grant select (order_by_scope) on rowbell.subscriptions to rowbell_relay;
grant select, insert on rowbell.jobs, rowbell.jobs_waiting to rowbell_relay;   -- select: for RETURNING
grant select on sequence rowbell.events_seq_seq to rowbell_relay;
grant execute on function rowbell.condition_alone(jsonb, jsonpath), rowbell.condition_key(int, jsonpath), rowbell.condition_data(rowbell.events),
  rowbell.condition_examine(bigint, int, text[]), rowbell.condition_put_aside(text), rowbell.alert(text, text, jsonb) to rowbell_relay;
grant execute on function rowbell.events_start to rowbell_relay;
-- No role is granted event_values. These functions give a verdict, or one subscription's share.
grant execute on function rowbell.condition_verdicts, rowbell.condition_on_values, rowbell.values_coalesce to rowbell_relay;
grant execute on function rowbell.verdicts_of_pass, rowbell.conditions_alert_poisoned to rowbell_relay;
grant execute on function rowbell.condition_lacks to rowbell_operator;
grant execute on function rowbell.values_of_claim, rowbell.values_of_jobs, rowbell.values_sizes to rowbell_dispatcher;
grant execute on function rowbell.answers_keep, rowbell.answers_keep_all, rowbell.answers_share to rowbell_dispatcher;
grant execute on function rowbell.overrun_counts to rowbell_dispatcher;
grant execute on function rowbell.sealing_due, rowbell.sealing_store to rowbell_dispatcher;
grant execute on function rowbell.subscriptions_written to rowbell_dispatcher;
grant execute on function rowbell.queue_start, rowbell.vacuum_is_behind to rowbell_dispatcher;
grant execute on function rowbell.notify(text, text) to rowbell_relay, rowbell_dispatcher;

grant select on rowbell.events, rowbell.events_set_aside, rowbell.event_types, rowbell.subscriptions, rowbell.streams, rowbell.status
  to rowbell_dispatcher;
grant select (id) on rowbell.installation to rowbell_dispatcher, rowbell_gateway;
grant update (state) on rowbell.subscriptions to rowbell_dispatcher;
grant select, insert, update, delete on rowbell.jobs, rowbell.jobs_waiting, rowbell.subscription_state to rowbell_dispatcher;
grant select (batch_attempts) on rowbell.installation to rowbell_dispatcher;
grant select, insert on rowbell.attempts, rowbell.attempts_stored, rowbell.stream_log to rowbell_dispatcher;
grant update (timeline, system_identifier) on rowbell.streams to rowbell_dispatcher;
grant execute on function rowbell.hold_jobs(int, int), rowbell.event_id(timestamptz, bigint), rowbell.alert(text, text, jsonb) to rowbell_dispatcher;
grant execute on function rowbell.prune_attempts_after(bigint, bigint, int), rowbell.order_start(rowbell.subscription_state) to rowbell_dispatcher;
grant execute on function rowbell.held_subscriptions(), rowbell.release_held(int, bigint, int) to rowbell_dispatcher;
grant execute on function rowbell.prune_events(bigint, bigint, int), rowbell.prune_attempts(bigint, int),
  rowbell.prune_stream_log(bigint, int) to rowbell_dispatcher;
grant execute on function rowbell.prune_set_aside(bigint, int), rowbell.raise_order_marks(int, int) to rowbell_dispatcher;
grant execute on function rowbell.prune_orphans(int), rowbell.disable_failing(bigint), rowbell.unblock_subjects(text, int),
  rowbell.alert_backlog(bigint, bigint), rowbell.list_set_aside(bigint, int), rowbell.follow_failover(),
  rowbell.alert_pending(int), rowbell.housekeeping_result(text, text) to rowbell_dispatcher;
grant select on rowbell.streams, rowbell.stream_log to rowbell_gateway;
-- Only dispatchers (to sign) and gateways (to verify) may read the keys of Redis messages.
grant select on rowbell.stream_keys to rowbell_dispatcher, rowbell_gateway;
grant execute on function rowbell.stream_signing_key to rowbell_dispatcher;
grant execute on function rowbell.receipt_status to rowbell_gateway, rowbell_operator;

-- Operators. They cannot read secrets, header values, client keys (subscription_health redacts them) or indexed documents.
grant select on rowbell.events, rowbell.events_set_aside, rowbell.event_types, rowbell.published, rowbell.routes, rowbell.jobs,
  rowbell.jobs_waiting, rowbell.job_states, rowbell.attempts, rowbell.attempts_stored, rowbell.streams, rowbell.stream_log, rowbell.subscription_state,
  rowbell.subscription_health, rowbell.index_walks, rowbell.status, rowbell.housekeeping to rowbell_operator;
grant select (id, name, kind, state, types, scope, condition, condition_aside, "coalesce", ordered, created_at, owner, seal_id) on rowbell.subscriptions
  to rowbell_operator;
grant select (subscription_id, name, key, scope, event_seq, indexed_at) on rowbell.search to rowbell_operator;
grant select (id, wake, timeline, system_identifier, event_bytes, most_per_owner, batch_attempts) on rowbell.installation to rowbell_operator;
grant execute on function rowbell.administer, rowbell.all_scopes, rowbell.declare_type, rowbell.requeue_events, rowbell.cancel_event,
  rowbell.prune_events, rowbell.prune_attempts, rowbell.prune_stream_log, rowbell.rotate_stream_key, rowbell.set_wake, rowbell.doctor, rowbell.published_tables, rowbell.published_candidates, rowbell.subscription_settings,
  rowbell.subscription_secrets, rowbell.subscription_sealed_secrets, rowbell.secret_parts to rowbell_operator;

-- The filters of lists, and `event show`. These functions run with the caller's rights.
grant select on sequence rowbell.events_seq_seq to rowbell_operator;
grant execute on function rowbell.seq_before, rowbell.scope_of, rowbell.scope_digest, rowbell.type_matches,
  rowbell.warn_unknown_types, rowbell.kind_events, rowbell.text_similarity,
  rowbell.attempt_code, rowbell.attempts_of, rowbell.condition_alone, rowbell.condition_data to rowbell_operator;

-- Event types. These show only what the caller manages or may subscribe to.
grant execute on function rowbell.list_types, rowbell.describe_types, rowbell.document_types
  to rowbell_record, rowbell_publish, rowbell_subscribe, rowbell_operator;
grant execute on function rowbell.set_type_schema to rowbell_record, rowbell_operator;
grant execute on function rowbell.test_event to rowbell_operator;

-- The portal. Its process needs no grant.
grant execute on function rowbell.portal_link, rowbell.revoke_portal_links, rowbell.set_subscription_customer
  to rowbell_subscribe, rowbell_operator;
grant select (customer, description) on rowbell.subscriptions to rowbell_operator;
grant execute on function rowbell.prune_portal to rowbell_dispatcher;

-- An application's tests.
grant execute on function rowbell.clear_events, rowbell.recorded_events to rowbell_operator;

-- Status and gauges.
grant execute on function rowbell.heartbeat to rowbell_relay, rowbell_dispatcher, rowbell_gateway;
grant select on rowbell.processes, rowbell.history, rowbell.subscription_history, rowbell.growth to rowbell_operator;
grant select (file, published_id, subscription_id) on rowbell.managed to rowbell_operator;
grant select (last_run_at, last_seq) on rowbell.timers to rowbell_operator;
grant execute on function rowbell.sample_history, rowbell.sample_growth to rowbell_dispatcher;
grant execute on function rowbell.backlog_rows to rowbell_dispatcher, rowbell_operator;
grant execute on function rowbell.subscriptions_with_finding to rowbell_operator;
grant execute on function rowbell.event_backlog, rowbell.subscription_backlog, rowbell.lane_backlog to rowbell_dispatcher, rowbell_operator;
grant execute on function rowbell.old_snapshots, rowbell.inactive_slots to rowbell_dispatcher;

-- Index subscriptions. The tables that are indexed are the application's: grant select on them to rowbell_dispatcher.
grant select on rowbell.published to rowbell_dispatcher;
grant select, insert, update, delete on rowbell.search, rowbell.index_walks, rowbell.document_sources to rowbell_dispatcher;
grant select on sequence rowbell.events_seq_seq to rowbell_dispatcher;
grant execute on function rowbell.index_outrun(int, bigint) to rowbell_dispatcher;
grant execute on function rowbell.index_read(int, bigint[]), rowbell.index_read_keys(int, text, text[]), rowbell.index_walk_rows(int, text, text, int),
  rowbell.index_write(int, bigint[]), rowbell.index_write_rows(rowbell.subscriptions, rowbell.published, text[], bigint[]),
  rowbell.index_write_keys(rowbell.subscriptions, rowbell.published, text[], bigint[]),
  rowbell.index_walk_open(int, bigint, text),
  rowbell.index_walk_step(int, bigint, text, int), rowbell.index_language(jsonb),
  rowbell.index_problem(text, text, rowbell.published), rowbell.search_vector(regconfig, jsonb, text[]),
  rowbell.published_tables(), rowbell.published_candidates(rowbell.published) to rowbell_dispatcher;
-- Reading rows, for an index and for `index verify`. These functions run with the caller's rights.
grant execute on function rowbell.index_read_rows,
  rowbell.index_next_keys(rowbell.subscriptions, rowbell.published, text, int),
  rowbell.index_lock(rowbell.subscriptions, rowbell.published),
  rowbell.index_document_max_bytes(), rowbell.index_reading_max_bytes(), rowbell.index_rows_sql(rowbell.published, text[], text),
  rowbell.index_columns(jsonb),
  rowbell.percent_decode(text), rowbell.percent_encode(text), rowbell.percent_encode_slow(text), rowbell.scope_of(text), rowbell.scope_digest(text),
  rowbell.capture_key_sql(oid, name[], text), rowbell.capture_plain_type(oid), rowbell.capture_text_sql(pg_attribute, text, text),
  rowbell.text_of(anyelement), rowbell.type_is(anyelement, oid)
  to rowbell_dispatcher, rowbell_operator;
grant execute on function rowbell.verify_subscription, rowbell.verify_table, rowbell.verify_keys, rowbell.verify_digest, rowbell.verify_digests_of,
  rowbell.verify_rounded, rowbell.verify_pending, rowbell.verify_compare, rowbell.repair_index, rowbell.index_unusable,
  rowbell.index_tables to rowbell_operator;
-- Joined tables.
grant execute on function rowbell.join_lock, rowbell.join_unreadable, rowbell.join_fits, rowbell.join_list_sql, rowbell.join_object_sql
  to rowbell_dispatcher, rowbell_operator;
grant execute on function rowbell.join_take, rowbell.join_parents, rowbell.join_queue, rowbell.join_step_rows, rowbell.join_version to rowbell_dispatcher;
grant execute on function rowbell.verify_lock, rowbell.verify_joined, rowbell.join_unusable, rowbell.index_problem to rowbell_operator;

-- Backfills. The dispatcher reads the rows, as for an index, and renders them as capture does.
grant select, update (due_at, waits_for, error) on rowbell.backfills to rowbell_dispatcher;
grant select on rowbell.backfills to rowbell_operator;
grant execute on function rowbell.backfill_step, rowbell.backfill_prepare, rowbell.backfill_read, rowbell.backfill_queue,
  rowbell.capture_scope_sql, rowbell.published_whole_scope, rowbell.capture_values_sql, rowbell.value_way, rowbell.value_of
  to rowbell_dispatcher;

-- Timers. Operators cannot set one, because they may not record events, and they do not see its context.
grant execute on function rowbell.record_at, rowbell.add_schedule to rowbell_record;
grant execute on function rowbell.cancel_timer, rowbell.find_timer, rowbell.run_timer, rowbell.cron_times to rowbell_record, rowbell_operator;
grant select (id, planned_at, due_at, due_second, turn, created_at, owner, scope, key, type, subject, data, cron, zone, catch_up, file, error)
  on rowbell.timers to rowbell_operator;
grant select (latest_only) on rowbell.timers to rowbell_operator;
grant select (event_seq) on rowbell.schedule_runs to rowbell_relay;
grant execute on function rowbell.timers_step, rowbell.runs_supersede to rowbell_relay;
grant execute on function rowbell.timer_backlog to rowbell_relay, rowbell_operator;
grant execute on function rowbell.apply_schedule to rowbell_record, rowbell_operator;
