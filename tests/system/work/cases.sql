-- A case for every statement of the relay, the dispatcher and the gateway, on the database of fill.sql.
--
--   statement   PROCESS_FILE, the path of a statement in cli/, or a query
--   work        the rows that it must return or change at least, so that a case cannot pass by doing nothing
--   reads       the rows and index entries that it may read at most. The limit on blocks follows from this
--   arguments   for EXECUTE
--
-- The limits are the same at every size, except for two terms:
--   dead()            the statement starts at the front of a queue, where vacuum cannot remove rows under a held snapshot
--   subscriptions()   it looks at each subscription
create function dead() returns bigint return unit(1);
create function subscriptions() returns bigint return (select count(*) from rowbell.subscriptions);

-- Arguments: 20 seqs after a unit, 20 times a value, and a relay's window above the dead events.
create function seqs(n int) returns bigint[] return array(select generate_series(unit(n) + 1, unit(n) + 20));
create function times(value anycompatible) returns anycompatiblearray language sql as 'select array_fill(value, array[20])';
-- For the jobs of 200 tenants, one each: their subscriptions' ids plus a number, and a value for each.
create function tenants(plus bigint) returns int[] return array(select generate_series(plus + 9, plus + 208));
create function each_tenant(value int) returns int[] return array_fill(value, array[200]);
create function all_shards() returns int[] return array(select generate_series(0, 63));
create function versions(subscription int) returns bigint[] stable
  return array(select xmin::text::bigint from rowbell.subscriptions where id = subscription);
create function builder() returns int stable return (select subscription_id from rowbell.object_types);
create function lines_way() returns rowbell.child_way stable return ((rowbell.object_plans(builder()))[1]).ways[1];
create function span(floor bigint, highest bigint) returns json
  return json_build_object('highest', highest, 'floors', json_build_object('1', floor));
create function above_dead() returns json return span(unit(2), 9223372036854775807);
-- Those of cli/event/sql/filter.sql, for a step that examines 200 rows and selects 20.
create function step(subscription int, state text, after text, dry_run boolean) returns text
  return format('20, 200, %L, %s array[%L], null, null, %s, %L', subscription, repeat('null, ', 10), state, after, dry_run);
-- A forced erasure in one of its phases.
create function erasure_at(phase text, scope text) returns text
  return quote_literal(jsonb_populate_record(rowbell.erasure_new(scope, null, true), jsonb_build_object(
    'phases', array[phase], 'patient_until', '-infinity', 'lowest_seq', 0, 'before_seq', unit(8))));

create view cases (statement, work, reads, arguments) as values
  ('relay_asleep', 1, 0, ''),
  ('relay_awake', 1, 0, ''),
  ('relay_due', 200, 600, ''),
  ('relay_examine', 0, 3 * subscriptions(), $$unit(9) + 1, 0, '{}'$$),
  ('relay_fail', 2, 50, $$unit(9) + 1, 0, 'error'$$),
  ('relay_failover_report', 1, 10, $$1, 'FFFFFFF0', '0/1', unit(9)$$),
  ('relay_hints_forward', 1, 10, ''),
  ('relay_isolate', 200, 400, 'above_dead()'),
  ('relay_pass', 1000, 1000, $$above_dead(), false, '{}', '{}'$$),
  ('relay_fold_first', 1, 400, 'above_dead()'),
  ('relay_pass_simple', 900, 4500, 'above_dead(), true'),   -- it reads the routes for each event
  ('relay_pass_simple', 1, 200, 'span(unit(1), unit(1) + 100), true'),   -- a step of a sweep
  ('relay_pending', 1, 201000, 'above_dead()'),
  ('relay_probe', 1, 0, $$'probe'$$),
  ('relay_raise_sequences', 0, 2000, ''),
  ('relay_retry', 100, 500, $$seqs(8), true, '{}', '{}'$$),
  ('relay_sample_sequence', 1, 26000, 'above_dead()'),
  ('relay_sample_xid', 1, 0, ''),
  ('relay_start', 1, 10, ''),
  ('relay_time_limit', 1, 0, $$'60000'$$),
  ('relay_timers_backlog', 1, 10100 + dead(), '0'),
  ('relay_timers_fire', 40, 300 + dead(), '0, 9223372036854775807, null, 20, true'),
  ('relay_timers_fire', 1, 10, '978307200, 9223372036854775807, null, 20, true'),   -- none is due
  ('relay_waiting', 1, 10, 'above_dead()'),
  ('relay_cost', 1, 1, ''),

  ('dispatcher_held_survey', 2, 50 + dead(), ''),
  ('dispatcher_job_claim', 40, 200, $$'{2}', '{20}', '{1000}', array[unit(2)], array[unit(11)], versions(2), 4, 1000000, '{}', false, 1000$$),
  ('dispatcher_job_claim_few', 40, 200, $$'{2}', '{20}', '{1000}', array[unit(2)], array[unit(11)], versions(2), 4, 1000000, '{}', false$$),
  ('dispatcher_job_claim_few', 0, 200, $$'{2}', '{20}', '{1000}', '{0}', array[unit(1) + 100], versions(2), 4, 1000000, '{}', false$$),
  ('dispatcher_job_claim_ordered', 40, 1500, $$'{3}', '{20}', '{1000}', '{1}', array[unit(11)], versions(3), 4, 1000000, '{}', false, 1000, 4, '{0}'$$),
  ('dispatcher_job_claim_ordered', 40, 3500, $$'{3}', '{20}', '{1000}', '{1}', array[unit(11)], versions(3), 4, 1000000, '{}', false, 1000, 4, '{200}'$$),
  ('dispatcher_job_claim_ordered_simple', 40, 500, $$'{3}', '{20}', '{1000}', '{1}', array[unit(11)], versions(3), 4, 1000000, '{}', false, 2$$),
  ('dispatcher_job_claim_simple', 40, 200, $$'{2}', '{20}', '{1000}', array[unit(2)], array[unit(11)], versions(2), 4, 1000000, '{}', false$$),
  ('dispatcher_job_claim_simple', 0, 200, $$'{2}', '{20}', '{1000}', '{0}', array[unit(1) + 100], versions(2), 4, 1000000, '{}', false$$),
  ('dispatcher_job_finish', 80, 200, $$times(2), seqs(2), times(2), times(1), times(1), null, null, null, null, null, null, null, null,
                                       times(0), times(0), times('waiting'), times(1), times('timeout'), null, null, null, times(0), null,
                                       null, null, times(0), times(0)$$),
  ('dispatcher_job_finish_delivered', 41, 200, 'times(2), seqs(2), times(2), times(1), times(1), null, null, null, null,
                                                null, null, null, null, times(0), times(0)'),
  ('dispatcher_job_finish_delivered', 800, 1200, 'tenants(0), tenants(unit(6)), each_tenant(2), each_tenant(1), each_tenant(1),
                                                  null, null, null, null, null, null, null, null, each_tenant(0), each_tenant(0)'),
  ('dispatcher_job_hold', 200, 500, $$'{4}', '{100}', array[unit(2)]$$),
  ('dispatcher_job_hold_waiting', 100, 500, $$'{4}', '{100}', array[unit(4) - 200]$$),
  ('dispatcher_job_keep_answers', 1, 100, $$times(2), seqs(2), times(1), times('no')$$),
  ('dispatcher_job_share_answers', 1, 200, $$times(2), seqs(2), times(1), times('no')$$),
  ('dispatcher_job_note_batches', 2, 100, $$times(9), times('batch_1'), times('{1,2}')$$),
  ('dispatcher_job_mode', 1, 0, ''),
  ('dispatcher_job_poisoned', 1, 200, 'times(6), seqs(2), times(0)'),
  ('dispatcher_job_promote', 200, 600, '100, unit(2), 9223372036854775807'),
  ('dispatcher_job_promote', 1, 200, '100, 0, unit(1) + 100'),
  ('dispatcher_job_promote_cost', 1, 0, ''),
  ('dispatcher_job_release', 200, 500, $$'{6}', '{100}', array[unit(2)]$$),
  ('dispatcher_job_renew', 40, 100, 'times(2), seqs(2), times(2), 1000'),
  ('dispatcher_job_return', 20, 100, 'times(2), seqs(2), times(2)'),
  ('dispatcher_job_split', 1, 100, 'times(2), seqs(2), times(0), times(0)'),
  ('dispatcher_job_screen_claims', 1, 300, $$'{2}', '{20}', array[unit(2)], array[unit(11)], '{}'$$),
  ('dispatcher_job_screen_claims', 1, 1500, $$'{3}', '{20}', '{1}', array[unit(11)], '{}'$$),
  ('dispatcher_job_blame_end', 2, 20, $$2, (seqs(2))[1], 2, 'waiting', 'timeout', 0$$),
  ('dispatcher_job_unblock', 2, 20, $$'{3}', array['posts/' || unit(4) + 1]$$),
  ('dispatcher_job_cost', 1, 1, ''),
  ('dispatcher_lease_cut', 20, 500 + dead(), $$'{2}', '{0}'$$),
  ('dispatcher_work_survey', 1, 20, $$'{webhook,index,broker,sse,worker,pull,builder,tracker}', 'check', null, '{db:5432/app}', false$$),
  ('dispatcher_environment_join', 1, 10, $$null, '{db:5432/app}'$$),
  ('dispatcher_environment_check', 1, 10, 'null'),
  ('dispatcher_key_survey', 0, 10, $$pg_current_snapshot(), '{webhook}', '{a}'$$),
  ('dispatcher_key_survey', 1, 10 + 2 * subscriptions(), $$null, '{webhook}', '{a}'$$),
  ('dispatcher_ready_survey', 1, 100 + 2 * subscriptions() + 4 * dead(), ''),   -- here each subscription has a job
  ('dispatcher_test_claim', 0, 10, $$'{webhook}', 64$$),
  ('dispatcher_lease_survey', 1, 500 + dead(), $$'{2}', 1$$),
  ('dispatcher_shard_join', 1, 0, $$0, 1, '{a}'$$),
  ('dispatcher_shard_stand', 1, 0, '0, 1'),
  ('dispatcher_shard_take', 1, 0, $$'{1}', 0$$),
  ('dispatcher_shard_release', 1, 0, $$'{1}', 0$$),
  ('dispatcher_shard_survey', 1, 0, '0'),
  ('dispatcher_subscription_changes', 0, 10, $$pg_current_snapshot(), '{webhook}'$$),
  ('dispatcher_subscription_changes', 100, 6 * subscriptions(), $$'3:3:', '{webhook}'$$),
  ('dispatcher_subscription_compare', 100, 4 * subscriptions(), $$'{2}', '{1}', '{webhook}', all_shards()$$),
  ('dispatcher_subscription_snapshot', 1, 0, ''),
  ('dispatcher_subscription_disable', 2, 50, $$'{2}', '{0}'$$),
  ('dispatcher_job_end_waits', 1, 50, $$'{9}', '{0}'$$),

  ('dispatcher_stream_append', 1500, 3000, $$1, unit(2), unit(11), '{}', 'channel'$$),
  ('dispatcher_stream_append', 0, 200, $$1, 0, unit(1) + 100, '{}', 'channel'$$),
  ('dispatcher_stream_fault', 2, 20, $$1, unit(3), '22000', 'error'$$),
  ('dispatcher_stream_list', 1, 20, ''),
  ('dispatcher_stream_rescue', 1, 2000, ''),
  ('dispatcher_stream_lock', 1, 0, '1'),
  ('dispatcher_stream_notify', 1, 0, $$'channel', '1'$$),
  ('dispatcher_stream_suspects', 500, 600, $$1, '{}', unit(2), unit(11)$$),

  ('dispatcher_index_time_limit', 1, 0, '60000'),
  ('dispatcher_index_build_announce', 1, 50, $$'{""}'$$),
  ('dispatcher_index_build_next', 60, 1000, 'builder(), 20, 1, null'),
  ('dispatcher_index_build_objects', 60, 900, 'builder(), seqs(4), null'),
  ('select rowbell.child_notes_write(lines_way(), ((rowbell.object_plans(builder()))[1]).root, unit(2))', 1, 6000, ''),
  ('dispatcher_index_outrun', 1, 50, '7, 1'),
  ('dispatcher_index_read', 20, 300, '7, seqs(2), null'),
  ('dispatcher_index_read_keys', 20, 300, $$7, 'posts', seqs(2)$$),
  ('dispatcher_index_walk_open', 1, 50, $$7, 1, 'posts'$$),
  ('dispatcher_index_walk_rows', 20, 300, $$7, 'posts', unit(2), 20, null$$),
  ('dispatcher_index_walk_save', 2, 50, $$7, 'posts', unit(10), 'rows', '1', 1, '{}'$$),
  ('dispatcher_index_walk_step', 20, 300, $$7, 1, 'posts', 20, null$$),
  ('dispatcher_index_write', 20, 300, '7, seqs(2), null'),

  ('dispatcher_alert_backlog', 100, 20 * subscriptions() + 8 * dead(), ''),
  ('dispatcher_alert_pending', 1, 50, ''),
  ('dispatcher_announce_outages', 1, 4 * subscriptions(), ''),
  ('dispatcher_backfill_step', 40, 300, ''),
  ('dispatcher_disable_failing', 1, 4 * subscriptions(), '1000'),
  ('dispatcher_expire_jobs', 1, 3000, '8'),   -- tenants without the option
  ('dispatcher_expire_jobs', 1000, 8000 + 2 * dead(), '4'),
  ('dispatcher_follow_failover', 1, 50, 'null'),
  ('dispatcher_housekeeping_lock', 1, 0, ''),
  ('dispatcher_housekeeping_result', 2, 20, $$'chore', 'error'$$),
  ('dispatcher_list_set_aside', 1, 8000, 'unit(2)'),
  ('dispatcher_prune_attempts', 1000, 6000, '86400000, 0'),
  ('dispatcher_prune_events', 1000, 6000, '86400000'),
  ('dispatcher_prune_kept_events', 1000, 6000, '86400000'),
  ('dispatcher_prune_portal', 2000, 6000, ''),
  ('dispatcher_prune_orphans', 1000, 2000 + 3 * subscriptions() + 6 * dead(), ''),
  ('dispatcher_prune_set_aside', 1, 2500, 'unit(8)'),
  ('dispatcher_prune_stream_log', 1000, 6000, '86400000'),
  -- A parked job has moved, and dead rows follow it.
  ($$select rowbell.order_start(jsonb_populate_record(h, jsonb_build_object('order_mark', 1, 'order_parked', '{1}', 'subscription_id', 5)))
       from rowbell.subscription_state h where subscription_id = 3$$, 1, 10, ''),
  -- While vacuum is behind, a step raises the starts of 100 subscriptions.
  ('dispatcher_raise_order_marks', 2, 300 + subscriptions() + 15 * 100, '0'),
  ('dispatcher_release_stream_jobs', 2000, 2500, ''),
  -- Without autovacuum, the BRIN index has no summary of the 3 units of attempts.
  ('dispatcher_sample_history', 2, 100000 + 30 * subscriptions() + 12 * dead() + unit(3), ''),
  ('dispatcher_count_outcomes', 1, 100000 + 30 * subscriptions() + 12 * dead() + unit(3), 'null'),
  ('dispatcher_sealing_due', 1, 10, '0'),
  ('dispatcher_sealing_problem', 1, 100 + 6 * subscriptions(), $$'{0123456789abcdef}'$$),   -- a key that is not in use
  ('dispatcher_sealing_store', 1, 20, (select quote_literal(json_agg(d)) from (
     select id, digest, '{"signing": ["sealed:"]}'::json as after from rowbell.sealing_due(0, 1)) d)),
  ('dispatcher_survey', 10, 100000 + 30 * subscriptions() + 12 * dead(), ''),
  ('dispatcher_turns_tend', 0, 100, '0'),
  ('dispatcher_unblock_subjects', 1, 3000, $$'0'$$),

  ('gateway_log_after', 100, 200, '1, unit(2), 100, unit(1)'),
  ('gateway_log_begin', 1, 700, '1, 100'),
  ('gateway_log_newest_held', 1, 50, '1, seqs(2)'),
  ('gateway_receipt_status', 1, 500, 'receipts()'),
  ('gateway_replay', 100, 700, '1, unit(1), unit(3), 100, null, 200, true'),
  ('gateway_replay', 1, 1000, $$1, unit(1), unit(3), 100, '{other}', 200, true$$),
  ('gateway_replay_rows', 1, 20, $$1, 1, unit(3), 1001, '{}', 50000, '{42,*}', false, '{posts/5042}', '{}', '{}', '{}'$$),
  ('gateway_replay_rows', 30, 50, $$1, 1, unit(3), 1001, null, 50000, '{*}', true, '{}', '{scope_prefix}', '{team}', '{NULL}'$$),
  ('gateway_replay_scoped', 20, 700, $$1, unit(1), unit(3), 20, null, 200, '{7,*}', true$$),
  ('gateway_request_notify', 1, 0, ''),
  ('gateway_presence', 1, 0, ''),
  ('gateway_stream_start', 1, 10, ''),
  ('gateway_stream_lag', 1, 300 + 3 * dead(), 'null'),
  ('gateway_stream_keys', 1, 30, '1'),

  -- Counts stop at 100,000 for each state.
  ('cli/sql/status.sql', 1, 800000 + 30 * subscriptions() + 12 * dead(), ''),
  ('cli/event/sql/job_count.sql', 6, 1000 + 6 * dead(), 'null, 20'),
  ('cli/event/sql/job_count.sql', 6, 1000 + 6 * dead(), $$'worker', 20$$),
  ('cli/sql/status_trackers.sql', 0, 100, 'false'),
  ('cli/sql/apply_trackers.sql', 0, 100, $$'default', null, true$$),
  ('cli/line/sql/database_claims.sql', 1, 100 + 4 * subscriptions(), ''),
  ('cli/event/sql/event_body.sql', 1, 100, 'unit(2) + 1'),
  ('cli/event/sql/event_unknown.sql', 1, 100, 'array[unit(2) + 1, 0]::text[]'),
  ('cli/event/sql/event_fanout.sql', 5, 100, 'unit(7), null, 5'),
  ('cli/event/sql/event_timeline.sql', 2, 200, 'unit(7), null'),
  ('cli/event/sql/event_objects.sql', 0, 100, 'unit(7), 20'),
  ('cli/event/sql/job_body.sql', 1, 100, $$'busy', unit(2) + 1, 0$$),
  ('cli/event/sql/preview_body.sql', 1, 300, $$'busy', null, unit(2) + 1, null$$),
  ('cli/sql/history_merged.sql', 0, 11000, '604800000'),
  ('cli/event/sql/job_waits.sql', 0, 300, $$jsonb_build_object('resumed', seqs(2)), true$$),
  ('cli/event/sql/job_list.sql', 20, 1000, step(6, 'poisoned', 'array[6, unit(2)]', false)),
  ('cli/event/sql/requeue_jobs.sql', 20, 1000, step(6, 'poisoned', 'array[6, unit(2)]', false)),
  ('cli/event/sql/requeue_jobs.sql', 1, 1000, step(6, 'poisoned', 'array[6, unit(2)]', true)),
  ('cli/event/sql/requeue_matching.sql', 20, 1000, step(6, 'poisoned', 'array[6, unit(2)]', false)),
  ('cli/event/sql/requeue_events.sql', 40, 1000, step(null, 'poisoned', 'array[unit(8)]', false)),
  ('cli/event/sql/requeue_events.sql', 1, 1000, step(null, 'poisoned', 'array[unit(8)]', true)),
  ('cli/subscription/sql/index_verify_keys.sql', 20, 300, $$'search', 'posts', null, 'rows', unit(2), null, 20$$),
  ('cli/subscription/sql/index_verify_keys.sql', 20, 300, $$'search', 'posts', null, 'documents', '1', null, 20$$),
  ('cli/subscription/sql/index_verify_compare.sql', 20, 25000 + dead(), $$'search', 'posts', null, 'rows', seqs(2), null, unit(10)$$),
  ('cli/subscription/sql/index_verify_repair.sql', 40, 300, $$'search', 'posts', seqs(2)$$),
  ('cli/event/sql/erase_step.sql', 1, 45000 + subscriptions(), erasure_at('count', '1')),
  ('cli/event/sql/erase_step.sql', 400, 45000, erasure_at('events', '1')),
  ('cli/event/sql/erase_step.sql', 1, 12000 + subscriptions(), erasure_at('captured', '1')),
  ('cli/event/sql/erase_step.sql', 1, 12000 + subscriptions(), erasure_at('answers', '1')),
  ('cli/sql/timer_find.sql', 1, 20, $$'1', 'one', null$$),
  ('cli/tenant/sql/tenant_timers.sql', 1, 2100 + dead(), $$'one'$$),
  ($$select rowbell.timers_release(gen_random_uuid(), jsonb_object_agg(t.id, t.xmin::text))
       from (select id, xmin from rowbell.timers order by id limit 20) t$$, 21, 300, ''),
  ('cli/tenant/sql/tenant_subscriptions.sql', 0, 500 + 2 * subscriptions(), $$'tenant9'$$),
  ('cli/sql/timer_list.sql', 20, 200, $$20, null, null, null, null, '2001-01-01Z', false$$),
  ($$select rowbell.record_at(now(), 'due', 's', scope => 'one', key => '1'), rowbell.cancel_timer(key => '2', scope => 'one')$$, 2, 100, ''),
  ('cli/worker/sql/worker_fetch.sql', 40, 500, $$'worker', 20, 60000$$),

  ($$select rowbell.heartbeat('rowbell-relay', 1, 'host', 1, '1', pg_backend_pid(), 0, '')$$, 2, 50, ''),
  ($$select rowbell.walk_save(7, 'posts', unit(10), 'sweep', '1', 0, '{}'), rowbell.index_walk_step(7, 1, 'posts', 20)$$, 3, 100, ''),
  ($$select rowbell.set_subscription_state('busy', 'paused')$$, 2000, 3500 + dead(), ''),
  ($$select rowbell.worker_next('worker', array(select token from rowbell.worker_fetch('worker', 20)), 20)$$, 80, 1000 + 2 * dead(), ''),
  ($$select rowbell.remove_subscription('ordered')$$, 2000, 2500 + dead(), ''),
  ($$select rowbell.cancel_seqs(s, array[unit(3) + 1]) from rowbell.subscriptions s where id = 3$$, 2, 50, ''),
  ($$select rowbell.cancel_event(unit(7) + 1)$$, 3, 50 + 3 * subscriptions(), ''),
  ($$select rowbell.requeue_events(seqs(7))$$, 40, 200, ''),
  ($$select rowbell.requeue_events(seqs(7), dry_run => true)$$, 1, 100, ''),
  ($$select rowbell.requeue_jobs('resumed', seqs(2))$$, 20, 200, ''),
  ($$select rowbell.requeue_jobs('resumed', seqs(2), dry_run => true)$$, 1, 100, '');
