-- What each group may do: the one list for Rowbell's roles and for the logins of grant_group (groups.sql).
-- closed.sql says what everybody may do, and tests/hostile/rights.txt shows the result.

-- Returns each privilege as GRANT spells it, with the groups that have it. `relay` stands for rowbell_relay.
-- When a privilege leaves this list and its object stays, a migration must revoke it from group_members().
create or replace function rowbell.group_rights() returns table (groups text[], privilege text)
language sql immutable
begin atomic values
  ('{app, record, publish, subscribe, index, relay, dispatcher, gateway, operator}'::text[], 'usage on schema rowbell'),

  -- Applications: functions, no table.
  ('{record}', 'execute on function rowbell.record, rowbell.declare_type, rowbell.receipt_status,
    rowbell.stream_reached'),
  -- publish needs this grant, and works only for the owner of a table.
  ('{publish}', 'execute on function rowbell.publish, rowbell.unpublish'),
  ('{operator}', 'execute on function rowbell.set_webhook_default, rowbell.published_options,
    rowbell.published_settings, rowbell.published_columns, rowbell.primary_key'),
  -- These change only the caller's own subscriptions.
  ('{subscribe, operator}', 'execute on function rowbell.add_webhook, rowbell.set_webhook, rowbell.rotate_secret'),
  ('{subscribe, index, operator}', 'execute on function rowbell.set_subscription_state, rowbell.remove_subscription,
    rowbell.set_subscription_owner, rowbell.replay, rowbell.requeue_jobs, rowbell.retry_job, rowbell.cancel_job,
    rowbell.cancel_jobs, rowbell.attempt_log'),
  ('{subscribe, operator}', 'execute on function rowbell.job_body, rowbell.job_answers'),
  ('{record, subscribe, index, operator}', 'execute on function rowbell.reassign_owned'),
  ('{subscribe, operator}', 'execute on function rowbell.add_worker, rowbell.set_worker, rowbell.worker_fetch,
    rowbell.worker_complete, rowbell.worker_fail, rowbell.worker_next, rowbell.worker_extend, rowbell.worker_release,
    rowbell.worker_alone'),
  -- A broker may be an internal system, so applications get the right to add one by name. set_broker checks it too.
  ('{operator}', 'execute on function rowbell.add_broker'),
  ('{subscribe, operator}', 'execute on function rowbell.set_broker'),
  ('{index, operator}', 'execute on function rowbell.add_index, rowbell.set_index, rowbell.rebuild_index'),
  ('{subscribe, operator}', 'execute on function rowbell.backfill, rowbell.backfill_status, rowbell.set_backfill_state,
    rowbell.cancel_backfill'),
  -- These show and change only what the caller may manage. Each change also needs the right to its own function.
  ('{record, publish, subscribe, index, operator}', 'execute on function rowbell.plan, rowbell.plan_steps,
    rowbell.plan_checked, rowbell.apply, rowbell.apply_subscription, rowbell.export, rowbell.export_of'),
  -- These search only indexes that belong to one of the caller's roles.
  ('{app, index, operator}', 'execute on function rowbell.search_documents, rowbell.search_documents_of,
    rowbell.search_prefix, rowbell.search_prefix_of, rowbell.search_page'),

  ('{relay, dispatcher, gateway, operator}', 'select on rowbell.migrations'),
  ('{subscribe, index, operator}', 'execute on function rowbell.seal_place'),

  ('{relay}', 'select, update (fanned_out_at, fanout, fanout_via, fanout_attempts, retry_at, poisoned_at, last_error) on
    rowbell.events'),
  ('{relay}', 'select, insert, update, delete on rowbell.events_set_aside'),
  ('{relay}', 'select on rowbell.event_types, rowbell.routes, rowbell.status'),
  -- Not settings and secrets.
  ('{relay}', 'select (id, name, kind, state, types, scope, condition, condition_aside, "coalesce", ordered, created_at,
    owner) on rowbell.subscriptions'),
  ('{relay}', 'select (order_by_scope) on rowbell.subscriptions'),
  -- SELECT is for RETURNING.
  ('{relay}', 'select, insert on rowbell.jobs, rowbell.jobs_waiting'),
  ('{relay}', 'select on sequence rowbell.events_seq_seq'),
  ('{relay}', 'execute on function rowbell.condition_alone(jsonb, jsonpath), rowbell.condition_key(int, jsonpath),
    rowbell.condition_data(rowbell.events), rowbell.condition_examine(bigint, int, text[]),
    rowbell.condition_put_aside(text), rowbell.alert(text, text, jsonb), rowbell.events_start'),
  -- No role is granted event_values. These functions give a verdict, or one subscription's share.
  ('{relay}', 'execute on function rowbell.condition_verdicts, rowbell.condition_on_values, rowbell.values_coalesce,
    rowbell.verdicts_of_pass, rowbell.conditions_alert_poisoned'),
  ('{operator}', 'execute on function rowbell.condition_lacks'),
  ('{dispatcher}', 'execute on function rowbell.values_of_claim, rowbell.values_of_jobs, rowbell.values_sizes,
    rowbell.answers_keep, rowbell.answers_keep_all, rowbell.answers_share, rowbell.overrun_counts, rowbell.sealing_due,
    rowbell.sealing_store, rowbell.subscriptions_written, rowbell.queue_start, rowbell.vacuum_is_behind'),
  ('{relay, dispatcher}', 'execute on function rowbell.notify(text, text)'),

  ('{dispatcher}', 'select on rowbell.events, rowbell.events_set_aside, rowbell.event_types, rowbell.subscriptions,
    rowbell.streams, rowbell.status'),
  ('{dispatcher, gateway}', 'select (id) on rowbell.installation'),
  ('{dispatcher}', 'update (state) on rowbell.subscriptions'),
  ('{dispatcher}', 'select, insert, update, delete on rowbell.jobs, rowbell.jobs_waiting, rowbell.subscription_state'),
  ('{dispatcher}', 'select (batch_attempts) on rowbell.installation'),
  ('{dispatcher}', 'select, insert on rowbell.attempts, rowbell.attempts_stored, rowbell.stream_log'),
  ('{dispatcher}', 'update (timeline, system_identifier) on rowbell.streams'),
  ('{dispatcher}', 'execute on function rowbell.hold_jobs(int, int), rowbell.event_id(timestamptz, bigint),
    rowbell.alert(text, text, jsonb), rowbell.prune_attempts_after(bigint, bigint, int),
    rowbell.order_start(rowbell.subscription_state), rowbell.held_subscriptions(),
    rowbell.release_held(int, bigint, int), rowbell.prune_events(bigint, bigint, int),
    rowbell.prune_attempts(bigint, int), rowbell.prune_stream_log(bigint, int), rowbell.prune_set_aside(bigint, int),
    rowbell.raise_order_marks(int, int), rowbell.prune_orphans(int), rowbell.disable_failing(bigint),
    rowbell.unblock_subjects(text, int), rowbell.alert_backlog(bigint, bigint), rowbell.list_set_aside(bigint, int),
    rowbell.follow_failover(), rowbell.alert_pending(int), rowbell.housekeeping_result(text, text)'),
  ('{gateway}', 'select on rowbell.streams, rowbell.stream_log'),
  -- Only dispatchers (to sign) and gateways (to verify) may read the keys of Redis messages.
  ('{dispatcher, gateway}', 'select on rowbell.stream_keys'),
  ('{dispatcher}', 'execute on function rowbell.stream_signing_key'),
  ('{gateway, operator}', 'execute on function rowbell.receipt_status'),

  -- Operators. They cannot read secrets, header values, client keys (subscription_health redacts them) or indexed
  -- documents.
  ('{operator}', 'select on rowbell.events, rowbell.events_set_aside, rowbell.event_types, rowbell.published,
    rowbell.routes, rowbell.jobs, rowbell.jobs_waiting, rowbell.job_states, rowbell.attempts, rowbell.attempts_stored,
    rowbell.streams, rowbell.stream_log, rowbell.subscription_state, rowbell.subscription_health, rowbell.index_walks,
    rowbell.status, rowbell.housekeeping'),
  ('{operator}', 'select (id, name, kind, state, types, scope, condition, condition_aside, "coalesce", ordered,
    created_at, owner, seal_id) on rowbell.subscriptions'),
  ('{operator}', 'select (subscription_id, name, key, scope, event_seq, indexed_at) on rowbell.search'),
  ('{operator}', 'select (id, wake, timeline, system_identifier, event_bytes, most_per_owner, batch_attempts) on
    rowbell.installation'),
  ('{operator}', 'execute on function rowbell.administer, rowbell.all_scopes, rowbell.declare_type,
    rowbell.requeue_events, rowbell.cancel_event, rowbell.prune_events, rowbell.prune_attempts,
    rowbell.prune_stream_log, rowbell.rotate_stream_key, rowbell.set_wake, rowbell.doctor, rowbell.published_tables,
    rowbell.published_candidates, rowbell.subscription_settings, rowbell.subscription_secrets,
    rowbell.subscription_sealed_secrets, rowbell.secret_parts'),

  -- The filters of lists, and `event show`. These functions run with the caller's rights.
  ('{operator}', 'select on sequence rowbell.events_seq_seq'),
  ('{operator}', 'execute on function rowbell.seq_before, rowbell.scope_of, rowbell.scope_digest, rowbell.type_matches,
    rowbell.warn_unknown_types, rowbell.kind_events, rowbell.text_similarity, rowbell.attempt_code, rowbell.attempts_of,
    rowbell.condition_alone, rowbell.condition_data'),

  -- Event types. These show only what the caller manages or may subscribe to.
  ('{record, publish, subscribe, operator}', 'execute on function rowbell.list_types, rowbell.describe_types,
    rowbell.document_types'),
  ('{record, operator}', 'execute on function rowbell.set_type_schema'),
  ('{operator}', 'execute on function rowbell.test_event'),

  -- The portal. Its process needs no grant.
  ('{subscribe, operator}', 'execute on function rowbell.portal_link, rowbell.revoke_portal_links,
    rowbell.set_subscription_customer'),
  ('{operator}', 'select (customer, description) on rowbell.subscriptions'),
  ('{dispatcher}', 'execute on function rowbell.prune_portal'),

  -- An application's tests.
  ('{operator}', 'execute on function rowbell.clear_events, rowbell.recorded_events'),

  -- Status and gauges.
  ('{relay, dispatcher, gateway}', 'execute on function rowbell.heartbeat'),
  ('{operator}', 'select on rowbell.processes, rowbell.history, rowbell.subscription_history, rowbell.growth'),
  ('{operator}', 'select (file, published_id, subscription_id) on rowbell.managed'),
  ('{operator}', 'select (last_run_at, last_seq) on rowbell.timers'),
  ('{dispatcher}', 'execute on function rowbell.sample_history, rowbell.sample_growth'),
  ('{dispatcher, operator}', 'execute on function rowbell.backlog_rows'),
  ('{operator}', 'execute on function rowbell.subscriptions_with_finding, rowbell.doctor_report'),
  ('{dispatcher, operator}', 'execute on function rowbell.event_backlog, rowbell.subscription_backlog,
    rowbell.lane_backlog'),
  ('{dispatcher}', 'execute on function rowbell.old_snapshots, rowbell.inactive_slots'),

  -- Index subscriptions. The tables that are indexed are the application's: grant select on them to rowbell_dispatcher.
  ('{dispatcher}', 'select on rowbell.published'),
  ('{dispatcher}', 'select, insert, update, delete on rowbell.search, rowbell.index_walks, rowbell.document_sources'),
  ('{dispatcher}', 'select on sequence rowbell.events_seq_seq'),
  ('{dispatcher}', 'execute on function rowbell.index_outrun(int, bigint), rowbell.index_read(int, bigint[]),
    rowbell.index_read_keys(int, text, text[]), rowbell.index_walk_rows(int, text, text, int),
    rowbell.index_write(int, bigint[]),
    rowbell.index_write_rows(rowbell.subscriptions, rowbell.published, text[], bigint[]),
    rowbell.index_write_keys(rowbell.subscriptions, rowbell.published, text[], bigint[]),
    rowbell.index_walk_open(int, bigint, text), rowbell.index_walk_step(int, bigint, text, int),
    rowbell.index_language(jsonb), rowbell.index_problem(text, text, rowbell.published),
    rowbell.search_vector(regconfig, jsonb, text[]), rowbell.published_tables(),
    rowbell.published_candidates(rowbell.published)'),
  -- Reading rows, for an index and for `index verify`. These functions run with the caller's rights.
  ('{dispatcher, operator}', 'execute on function rowbell.index_read_rows,
    rowbell.index_next_keys(rowbell.subscriptions, rowbell.published, text, int),
    rowbell.index_lock(rowbell.subscriptions, rowbell.published), rowbell.index_document_max_bytes(),
    rowbell.index_reading_max_bytes(), rowbell.index_rows_sql(rowbell.published, text[], text),
    rowbell.index_columns(jsonb), rowbell.percent_decode(text), rowbell.percent_encode(text),
    rowbell.percent_encode_slow(text), rowbell.scope_of(text), rowbell.scope_digest(text),
    rowbell.capture_key_sql(oid, name[], text), rowbell.capture_plain_type(oid),
    rowbell.capture_text_sql(pg_attribute, text, text), rowbell.text_of(anyelement), rowbell.type_is(anyelement, oid)'),
  ('{operator}', 'execute on function rowbell.verify_subscription, rowbell.verify_table, rowbell.verify_keys,
    rowbell.verify_digest, rowbell.verify_digests_of, rowbell.verify_rounded, rowbell.verify_pending,
    rowbell.verify_compare, rowbell.repair_index, rowbell.index_unusable, rowbell.index_tables'),
  -- Joined tables.
  ('{dispatcher, operator}', 'execute on function rowbell.join_lock, rowbell.join_unreadable, rowbell.join_fits,
    rowbell.join_list_sql, rowbell.join_object_sql'),
  ('{dispatcher}', 'execute on function rowbell.join_take, rowbell.join_parents, rowbell.join_queue,
    rowbell.join_step_rows, rowbell.join_version'),
  ('{operator}', 'execute on function rowbell.verify_lock, rowbell.verify_joined, rowbell.join_unusable,
    rowbell.index_problem'),

  -- Backfills. The dispatcher reads the rows, as for an index, and renders them as capture does.
  ('{dispatcher}', 'select, update (due_at, waits_for, error) on rowbell.backfills'),
  ('{operator}', 'select on rowbell.backfills'),
  ('{dispatcher}', 'execute on function rowbell.backfill_step, rowbell.backfill_prepare, rowbell.backfill_read,
    rowbell.backfill_queue, rowbell.capture_scope_sql, rowbell.published_whole_scope, rowbell.capture_values_sql,
    rowbell.value_way, rowbell.value_of'),

  -- Timers. Operators cannot set one, because they may not record events, and they do not see its context.
  ('{record}', 'execute on function rowbell.record_at, rowbell.add_schedule'),
  ('{record, operator}', 'execute on function rowbell.cancel_timer, rowbell.find_timer, rowbell.run_timer,
    rowbell.cron_times'),
  ('{operator}', 'select (id, planned_at, due_at, due_second, turn, created_at, owner, scope, key, type, subject, data,
    cron, zone, catch_up, file, error) on rowbell.timers'),
  ('{operator}', 'select (latest_only) on rowbell.timers'),
  ('{relay}', 'select (event_seq) on rowbell.schedule_runs'),
  ('{relay}', 'execute on function rowbell.timers_step, rowbell.runs_supersede'),
  ('{relay, operator}', 'execute on function rowbell.timer_backlog'),
  ('{record, operator}', 'execute on function rowbell.apply_schedule');
end;
