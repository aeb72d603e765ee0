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
  for earlier in
      select f.oid::regprocedure as signature, f.proname from pg_proc f
       where f.pronamespace = 'rowbell'::regnamespace
         and (f.proname ~ '_as$' and f.proargnames = '{caller,arguments}' or f.proname = any ('{
           backfill_wanted, broker_options_read, broker_properties_problem, broker_redirect_problem,
           broker_settings_problem, caller_is, calls_note_caller, calls_run, format_problem,
           index_change_denied, index_change_rebuilds, index_drop_tables, index_fixed_options,
           index_option_names_check, index_options_check, index_settings, index_tables_check,
           new_subscription_problem, plan_check_subscription, plan_dropped_jobs, plan_new_secrets,
           plan_subscription_effects, publish_keep_access, publish_lend, requeue_seqs, schedule_check_owner,
           search_for, settings_problem, subscription_changes, subscription_changes_problem,
           subscription_declared, subscription_insert, subscription_options, subscription_settings_of,
           subscription_update, values_require_member, webhook_settings_problem, worker_changed,
           worker_changes_problem}')) loop
    execute format('alter function %s rename to %I', earlier.signature, earlier.proname || '_before_37');
  end loop;
end $$;
