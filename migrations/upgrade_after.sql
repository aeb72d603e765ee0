-- The steps of an upgrade that need today's functions. Runs whenever the files of schema/ do, after them.
set local check_function_bodies = on;   -- see upgrade_functions.sql

-- A helper that a group no longer needs loses its grants. Those who still need it get it again below.
do $$
declare
  granted record;
begin
  if current_setting('rowbell.upgraded_from')::int >= 68 then
    for granted in
        select f.oid::regprocedure as routine, a.grantee::regrole as role
          from (select name from rowbell.function_table_before_0() e join rowbell.function_table() today using (name)
                 where to_jsonb(e) ->> 'kind' = 'helper' and not to_jsonb(today.audience) @> (to_jsonb(e) -> 'audience')
                offset 0) h
          join pg_proc f on f.proname = h.name cross join aclexplode(f.proacl) a
         where f.pronamespace = 'rowbell'::regnamespace and a.grantee not in (0, f.proowner) loop
      execute format('revoke execute on routine %s from %s cascade', granted.routine, granted.role);
    end loop;
  end if;
end $$;

-- A retired function is named NAME_before_VERSION (upgrade_retired.sql). Its grants go to the function NAME. Then it is
-- dropped, unless a view or a function of the application depends on it: in that case it calls NAME, with the caller's rights.
do $$
declare
  earlier   record;
  successor regprocedure;
  granted   record;
  dependent text;
  unused    text[] := '{}';
begin
  for earlier in
      select f.*, f.oid::regprocedure as signature, substring(f.proname from '^(.+)_before_[0-9]+$') as name from pg_proc f
       where f.pronamespace = 'rowbell'::regnamespace and f.proname ~ '_before_[0-9]+$' loop
    successor := to_regproc(format('rowbell.%I', earlier.name));
    for granted in
        select a.grantee::regrole as role, a.is_grantable from aclexplode(earlier.proacl) a
         where successor is not null and a.grantee not in (0, earlier.proowner) loop
      execute format('grant execute on routine %s to %s %s', successor, granted.role, case when granted.is_grantable then 'with grant option' end);
      execute format('revoke execute on routine %s from %s cascade', earlier.signature, granted.role);
    end loop;

    select min(pg_describe_object(d.classid, d.objid, d.objsubid)) into dependent from pg_depend d
     where d.refclassid = 'pg_proc'::regclass and d.refobjid = earlier.oid
       and (pg_identify_object(d.classid, d.objid, 0)).schema is distinct from 'rowbell';
    if dependent is null then
      unused := unused || earlier.signature::text;
      continue;
    end if;
    begin
      execute format('create or replace function rowbell.%I(%s) returns %s language sql set search_path = pg_catalog, pg_temp as %L',
        earlier.proname, pg_get_function_arguments(earlier.oid), pg_get_function_result(earlier.oid),
        format('select %s from rowbell.%I(%s) as f',
               coalesce((select string_agg(format('f.%I', c), ', ') from unnest(earlier.proargnames[earlier.pronargs + 1:]) c), 'f'),
               earlier.name, (select string_agg('$' || n, ', ') from generate_series(1, earlier.pronargs) n)));
    exception when syntax_error_or_access_rule_violation then
      raise exception '% depends on rowbell.%, an internal function that has changed', dependent, earlier.name
        using errcode = 'dependent_objects_still_exist', hint = 'drop that object, and migrate again';
    end;
    execute format('grant execute on function %s to public', earlier.signature);
  end loop;
  if unused <> '{}' then
    execute 'drop routine ' || array_to_string(unused, ', ');   -- together, because one may depend on another
  end if;
end $$;

-- A new installation has no timeline yet (migrations/steps.py).
update rowbell.streams set timeline = rowbell.timeline() where timeline = '';
update rowbell.installation set timeline = rowbell.timeline() where timeline = '';

-- The builders of 0.6.0 also got the changes of children that nobody follows.
do $$
begin
  perform rowbell.builders_follow_types() where current_setting('rowbell.upgraded_from')::int between 1 and 68;
end $$;

-- No writer uses the sequences of a new installation yet. Later they are changed one by one (lastval_mend).
do $$
begin
  if current_setting('rowbell.upgraded_from')::int = 0 then
    execute (select concat(string_agg(format('alter sequence %s set logged', h.holder), '; '))
               from rowbell.lastval_holders() h where h.exposed);
  end if;
end $$;

-- From a version on, those who call one function need another too. Logins that were granted their rights by hand get it here.
-- Those of grant_group need no line, and neither does a HELPER.
do $$
declare
  needed record;
begin
  for needed in
      select n.added, a.grantee::regrole
        from (values (12, 'search_documents', 'search_documents_of'), (39, 'condition_on_values', 'condition_verdicts'),
                     (40, 'search_documents', 'search_page'),
                     (40, 'attempt_log', 'job_body'), (40, 'attempt_log', 'job_answers'),
                     (40, 'attempt_code', 'job_answers'), (40, 'declare_type', 'set_type_schema'),
                     (72, 'declare_type', 'set_type_body'),
                     (40, 'condition_alone', 'runs_supersede'),
                     (45, 'values_of_jobs', 'claim_values'),
                     (61, 'values_of_jobs', 'cause_time'), (61, 'doctor', 'cause_time'),
                     (61, 'condition_put_aside', 'pass_few'), (61, 'hold_jobs', 'claim_few'),
                     (44, 'hold_jobs', 'answers_keep_all'), (44, 'hold_jobs', 'answers_share'),
                     (44, 'hold_jobs', 'overrun_counts'), (44, 'hold_jobs', 'subscriptions_written'),
                     (44, 'subscription_backlog', 'backlog_rows'), (44, 'doctor', 'subscriptions_with_finding'),
                     (44, 'condition_on_values', 'verdicts_of_pass'),
                     (44, 'condition_put_aside', 'conditions_alert_poisoned'),
                     (46, 'disable_failing', 'announce_outages'), (46, 'hold_jobs', 'disable_on_request'),
                     (46, 'hold_jobs', 'batches_note'), (46, 'prune_orphans', 'expire_jobs'),
                     (46, 'prune_orphans', 'trouble_rows'), (46, 'prune_orphans', 'customers_outage'),
                     (46, 'hold_jobs', 'tests_claim'), (46, 'hold_jobs', 'jobs_announce_requeue'),
                     (47, 'condition_put_aside', 'hints_forward'), (47, 'condition_put_aside', 'failover_report'),
                     (47, 'follow_failover', 'failover_announce'), (47, 'follow_failover', 'failovers_latest'),
                     (47, 'hold_jobs', 'jobs_hint'), (48, 'job_body', 'preview_body'),
                     (54, 'test_event', 'preview_object_body'),
                     (47, 'heartbeat', 'program_sessions'), (47, 'heartbeat', 'end_silent_sessions'),
                     (50, 'condition_alone', 'ddl_cause'), (50, 'condition_alone', 'ddl_skips'),
                     (52, 'follow_failover', 'follow_database'), (55, 'condition_put_aside', 'net_fold'),
                     (53, 'hold_jobs', 'stream_open'), (53, 'heartbeat', 'stream_start'),
                     (69, 'heartbeat', 'stream_lag'), (69, 'doctor', 'gateway_reports'),
                     (54, 'index_read_rows', 'object_links'), (54, 'index_read_rows', 'object_changes'),
                     (54, 'index_read_rows', 'objects_store'), (63, 'index_read_rows', 'object_plans'),
                     (71, 'index_write', 'builder_changes'), (71, 'index_write', 'builder_store'),
                     (71, 'index_write', 'overrun_last'), (71, 'index_read_rows', 'track_unseen'),
                     (71, 'index_read_rows', 'track_seen_note'),
                     (71, 'index_read_rows', 'object_long_columns'),
                     (63, 'index_write', 'build_announce'), (65, 'index_read_rows', 'track_open'),
                     (65, 'index_read_rows', 'track_choose'), (65, 'index_read_rows', 'track_page'),
                     (65, 'index_read_rows', 'track_store'), (65, 'index_read_rows', 'track_close'),
                     (65, 'backfill_queue', 'backfill_queue_objects'),
                     (65, 'doctor', 'tracker_states'),
                     (67, 'prune_attempts_after', 'prune_expired_events'),
                     (67, 'prune_attempts_after', 'prune_kept_events'),
                     (68, 'attempts_of', 'erased_at'),
                     (70, 'prune_orphans', 'rescue_take'), (70, 'prune_orphans', 'strand'),
                     (69, 'plan_steps', 'apply_find_grants'), (69, 'plan_steps', 'apply_grants'),
                     (56, 'condition_put_aside', 'turns_give_all'), (56, 'hold_jobs', 'turns_give_all'),
                     (56, 'prune_orphans', 'turns_tend'), (59, 'hold_jobs', 'keys_missing'),
                     (57, 'hold_jobs', 'environment_join'), (57, 'hold_jobs', 'environment_check'),
                     (57, 'doctor', 'environment_check'), (57, 'doctor', 'environment_mark'),
                     (59, 'plan_steps', 'environment_mark'), (59, 'housekeeping_result', 'sealing_problem'),
                     (41, 'prune_orphans', 'prune_portal'), (53, 'doctor', 'doctor_rows'),
                     (41, 'housekeeping_result', 'sealing_due'), (41, 'housekeeping_result', 'sealing_store')) as n (version, known, added)
        join pg_proc f on f.oid = ('rowbell.' || n.known)::regproc cross join aclexplode(f.proacl) a
       where a.grantee not in (0, f.proowner) and current_setting('rowbell.upgraded_from')::int < n.version loop
    continue when needed.added in ('stream_start', 'stream_lag')   -- of the processes, only a gateway reads receipts
                  and not has_function_privilege(needed.grantee::oid, 'rowbell.receipt_status(text)', 'execute');
    execute format('grant execute on function rowbell.%I to %s', needed.added, needed.grantee);
    if needed.added = 'tests_claim' then
      execute format('grant select, delete on rowbell.endpoint_tests to %s', needed.grantee);
    elsif needed.added = 'object_plans' then
      execute format('grant select on rowbell.object_types, rowbell.ended_types to %s', needed.grantee);
    elsif needed.added = 'track_open' then
      execute format('grant select on rowbell.trackers, rowbell.due_roots to %s', needed.grantee);
    end if;
  end loop;
end $$;

-- Such a login also gets the helpers of its process. They run with the caller's rights, so they give it no new power.
-- For each internal function that it holds, it gets the helpers that all groups of that function have. So a group, or a login
-- of grant_group, gets nothing beyond its group's rights.
do $$
declare
  needed record;
begin
  for needed in
      with declared as materialized (
        select f.oid::regprocedure as routine, f.proacl, f.proowner, d.name, d.kind, d.audience
          from rowbell.function_table() d   -- audience_routines explains `offset 0`
         cross join lateral (select * from pg_proc p where p.proname = d.name offset 0) f
         where f.pronamespace = 'rowbell'::regnamespace and d.audience <> '{}'),
      held as materialized (
        select distinct a.grantee, d.audience from declared d cross join aclexplode(d.proacl) a
         where d.kind = 'internal' and a.grantee not in (0, d.proowner)
           and d.name not in ('administer', 'all_scopes'))   -- applications hold these too
      select h.grantee::regrole as login, string_agg(distinct helper.routine::text, ', ') as helpers
        from held h join declared helper on helper.kind = 'helper' and helper.audience @> h.audience
       group by h.grantee loop
    execute format('grant execute on routine %s to %s', needed.helpers, needed.login);
  end loop;
end $$;

-- Whoever checks the owners of tables reads the list of trusted roles.
do $$
declare
  login regrole;
begin
  for login in
      select a.grantee from pg_proc f cross join aclexplode(f.proacl) a
       where f.oid = 'rowbell.table_risks'::regproc and a.grantee not in (0, f.proowner)
         and current_setting('rowbell.upgraded_from')::int < 60 loop
    execute format('grant select on rowbell.trusted_roles to %s', login);
  end loop;
end $$;

-- Before version 17, a table's types belonged to the schema's owner, so the workers of the table's owner could not get private ones.
update rowbell.event_types t set owner = pg_get_userbyid(c.relowner)
  from rowbell.published_tables() p join pg_class c on c.oid = p.relation
 where t.published_id = p.id and t.owner = current_user and t.owner <> pg_get_userbyid(c.relowner);

-- Before version 39, references had no author, and kept the defaults of secrets.
select rowbell.references_upgrade();

-- Before version 39, {type} gave backfills topics of their own. Such a broker keeps them.
select rowbell.backfill_topic_warn(s) from rowbell.subscriptions s
 where s.kind = 'broker' and current_setting('rowbell.upgraded_from')::int < 39;

-- Earlier versions kept no note of the types for a dump without data.
select rowbell.structure_note();

-- Each table gets today's capture functions after the commit (schema/capture/capture_renew.sql). Those of a schema before 16 cannot
-- wait, because they call a function that is gone.
delete from rowbell.capture_made;
do $$
begin
  if current_setting('rowbell.upgraded_from')::int < 16 then
    perform rowbell.capture_renew(p.id) from rowbell.published p;
    perform rowbell.published_follow();
  end if;
end $$;

-- A stored condition outside today's subset must never be evaluated: a comparison of two paths can run for minutes and cannot be
-- cancelled.
do $$
declare
  outside record;
begin
  for outside in
    update rowbell.subscriptions s set state = 'disabled', condition_aside = true
     where s.condition is not null and not s.condition_aside and rowbell.condition_problem(s.condition) is not null
    returning s.name, s.kind, s.condition, 'its condition cannot be used: ' || rowbell.condition_problem(s.condition) as reason
  loop
    raise warning 'this upgrade disables the % %, because %. Its jobs are kept: set another condition, resume it, and requeue them',
      outside.kind, outside.name, outside.reason;
    insert into rowbell.events (type_id, subject, data)
      select t.id, 'subscription/' || outside.name,
             jsonb_build_object('subscription', outside.name, 'reason', outside.reason, 'condition', outside.condition::text)
        from rowbell.event_types t where t.type = 'rowbell.subscription.disabled';
  end loop;
end $$;

-- Before version 44, nothing noted which values a condition reads. The trigger reads_of_condition does it.
update rowbell.subscriptions s set condition = s.condition
 where s.condition is not null and current_setting('rowbell.upgraded_from')::int < 44;

-- Documents from before version 39 have no note of their sources, so the present options of their index stand in.
insert into rowbell.document_sources (subscription_id, name, mark, reader, catalog, tables)
  select s.id, w.name, w.mark, case when rowbell.documents_denied(s.owner, p, s.settings) is null then s.owner end,
         rowbell.catalog_id(), rowbell.document_tables(p, s.settings)
    from rowbell.subscriptions s join rowbell.index_walks w on w.subscription_id = s.id
   cross join rowbell.published_named(w.name) p
   where current_setting('rowbell.upgraded_from')::int between 1 and 38
     and s.kind = 'index' and s.settings ->> 'target' = 'postgres';

-- A process that is connected does not look at compatible_from again.
do $$
declare
  running record;
begin
  for running in select * from rowbell.programs_too_old() loop
    raise warning '% is too old for the new schema (%): restart it with this release. Until then, its work may wait',
      running.program, running.detail;
  end loop;
end $$;
