-- Moves aside the internal functions whose parameters have changed, or that are gone. upgrade_after.sql finds them by
-- their new names.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

do $$
declare
  earlier record;
begin
  if to_regclass('rowbell.calls') is not null then
    drop trigger if exists calls_1_note_caller on rowbell.calls;
    drop trigger if exists calls_2_run on rowbell.calls;
  end if;
  if to_regproc('rowbell.fire_timers') is not null then   -- its grants go to its successor
    alter function rowbell.fire_timers rename to timers_step_before_37;
  end if;
  for earlier in
      select f.oid::regprocedure as signature, f.proname from pg_proc f
       where f.pronamespace = 'rowbell'::regnamespace
         and (f.proname ~ '_as$' and f.proargnames = '{caller,arguments}' or f.proname = any ('{
           backfill_check, backfill_columns, backfill_end, backfill_is_named, backfill_room, backfill_shape,
           backfill_tables, backfill_type, backfill_wanted, broker_options_read, broker_properties_problem,
           broker_redirect_problem, broker_settings_problem, caller_is, calls_note_caller, calls_run,
           capture_all_gone, capture_body, capture_context_sql, capture_cursors_sql, capture_end_sql,
           capture_gone_sql, capture_has_values, capture_image_sql, capture_lastval_body, capture_rows_sql,
           capture_scope_sql, capture_scopes_sql, capture_shared_sql, capture_side_sql, capture_stays_sql,
           capture_text_sql, capture_truncate_sql, capture_type_id, capture_unfit_sql,
           capture_updated_rows_sql, capture_value_pairing_sql, capture_value_rows_sql,
           capture_value_updated_rows_sql, capture_values_declare_sql, capture_values_sql, condition_input,
           condition_remedy, doctor_jobs,
           documents_denied, event_op, format_body, format_problem, index_alive_sql, index_base_type,
           index_bytes_sql, index_change_denied, index_change_rebuilds, index_code, index_column_sql,
           index_denied, index_documents_sql, index_drop_tables, index_element_type, index_fault_of_system,
           index_fixed_options, index_key_columns_sql, index_key_values_sql, index_next_keys_sql,
           index_option_names_check, index_options_check, index_own_type, index_read_rows, index_risks,
           index_scope_sql, index_settings, index_tables_check, index_tree, index_trusts, index_unusable,
           index_walk_estimate, index_walk_sql, job_fail, jobs_unblock, join_declare, join_event_links,
           join_follow, join_follow_table, join_lock, join_parents, join_routes, join_sources, join_table,
           join_unusable, new_subscription_problem, order_raised, plan_check_subscription,
           plan_dropped_jobs, plan_lost_subscribers, plan_new_secrets, plan_subscription_effects,
           plan_table_wider, publish_check_columns, publish_check_key, publish_check_name,
           publish_check_options, publish_command, publish_keep_access, publish_lend, publish_missed,
           publish_needs_walk, publish_share_webhook, publish_tell_indexes, publish_tell_losses,
           publish_walk, published_catch_up, published_heirs, published_indexes, published_namesake,
           published_options, published_settings, published_shape, published_subject, published_subscribers,
           published_whole_scope, queue_repairs, queue_walk, requeue_seqs, schedule_advance,
           schedule_check_owner, schedule_declared, search_for, settings_problem, shape_changed_columns,
           shape_rewritten, shape_stale_indexes, subscription_changes, subscription_changes_problem,
           subscription_declared, subscription_insert, subscription_is_customers, subscription_options,
           subscription_settings_of, subscription_update, timers_claim, values_columns, values_context,
           values_denied, values_of_job, values_problem, values_read, values_require_member, values_tables,
           values_unknown, values_version, verify_joined, verify_lock, verify_table,
           webhook_settings_problem, worker_changed, worker_changes_problem, worker_refuse}')) loop
    execute format('alter function %s rename to %I', earlier.signature, earlier.proname || '_before_37');
  end loop;
end $$;
