-- Functions pass facts to each other as typed rows and arguments.
-- compatible_from: 41
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- These internal functions are gone, or have other parameters or results. upgrade_after.sql drops them.
do $$
declare
  earlier record;
begin
  for earlier in
      select f.oid::regprocedure as signature, f.proname from pg_proc f
       where f.pronamespace = 'rowbell'::regnamespace and f.proname in (
         'apply_grace_as', 'apply_schedule_as', 'apply_subscription_as', 'apply_table_as', 'attempt_message',
         'body_content_type', 'capture_values_settings', 'condition_input', 'condition_remedy', 'culprit_delay',
         'culprit_report', 'culprit_set_aside', 'doctor_columns', 'doctor_copies', 'doctor_events',
         'doctor_flaws', 'doctor_growth', 'doctor_in_file', 'doctor_jobs', 'doctor_limits', 'doctor_merged',
         'doctor_owners', 'doctor_processes', 'doctor_publications', 'doctor_replication', 'doctor_server',
         'doctor_subscriptions', 'doctor_team_keys', 'doctor_timers', 'doctor_writes', 'finding_file',
         'given_form_problem', 'index_reading_max_bytes', 'index_unusable', 'job_may_cause', 'join_unusable',
         'json_joined_or_null', 'mend_actions', 'oauth_problem', 'plan_checked_call', 'plan_dropped_tables',
         'plan_is_review', 'plan_loss', 'plan_lost_subscribers', 'plan_one', 'plan_ordered', 'plan_pruned',
         'plan_schedule', 'plan_subscription', 'plan_subscription_step', 'plan_table', 'plan_table_leaves',
         'plan_table_unchanged', 'plan_table_wider', 'plan_type', 'plan_warn_former', 'plan_with_followers',
         'plan_with_neighbours', 'plan_with_twins', 'rehearsal_begin', 'rehearse_step', 'rehearse_subscription',
         'rehearse_table', 'remedy_as_entry', 'remedy_merged', 'remedy_only_shows', 'repair_index',
         'repair_index_as', 'requeue_command', 'schema_or', 'schema_union', 'scope_topic_problem',
         'secret_setting_problem', 'step_ticket', 'subscription_settings_problem', 'test_event',
         'values_converted', 'values_of_claim', 'values_read', 'worker_blame', 'worker_note_failure',
         'worker_note_health') loop
    execute format('alter function %s rename to %I', earlier.signature, earlier.proname || '_before_45');
  end loop;
end $$;

-- What doctor's checks return.
create type rowbell.remedy as (
  sql text, shell text, command text[], test text, subscription text, relation regclass, options jsonb, deletes int,
  shared text[], mend text[], variant text, quote text);
create type rowbell.finding as (problem text, kind text, name text, detail text, remedy rowbell.remedy);

-- One change of a plan.
create type rowbell.plan_step as (
  caller text, file text, object text, name text, entry text,
  action text, changes text[], effects text[], problem text, denied text, options jsonb, together boolean,
  relation oid, published int, unique_name text, leaves text, locks boolean,
  sets_schema boolean,
  kind text, stored_name text, rotation text, owner text, seals boolean,
  timer uuid);

-- Earlier rows have these facts only in their error, from which the view attempts reads them.
alter table rowbell.attempts_stored
  add column token_status smallint,
  add column token_error  text,
  add column withheld     boolean;
