-- apply lets the dispatchers' group read the tables that a document's object types, indexes and backfills need.
--
-- Only a stored definition tells which tables these are. So the grants follow the other steps, in their transaction,
-- and no event meets a type without them. A rehearsal only names them. Meanwhile the setting rowbell.grantor names the
-- caller, so that no step warns of a right that it is about to get.

-- Returns the entries of a document for which dispatchers read tables, as they are stored now. `root` is that of
-- a type.
create or replace function rowbell.entries_reading(caller name, document jsonb)
returns table (object text, name text, relations oid[], root oid)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select 'type', t.type, rowbell.object_tables_read(o), (rowbell.published_named(o.source ->> 'from')).relation::oid
      from jsonb_object_keys(document -> 'types') as entry
      join rowbell.event_types t on t.type = entry join rowbell.object_types o on o.type_id = t.id
     where rowbell.may_manage(caller, t.owner)
    union all
    select 'subscription', s.name, rowbell.subscription_tables_read(s), null
      from jsonb_object_keys(document -> 'subscriptions') as entry join rowbell.subscriptions s on s.name = entry
     where rowbell.may_manage(caller, s.owner);
end $$;

-- Returns the grants that the caller must make for a document, each for the first of the `steps` that needs it. A login
-- that is idle now may take over after the next rotation, so every login of the group counts.
create or replace function rowbell.plan_grants(caller name, document jsonb, steps rowbell.plan_step[])
returns table (object text, name text, privilege text, grantee name, relation oid)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    with entries as materialized (
      select * from rowbell.entries_reading(caller, document) e where e.relations <> '{}' or e.root is not null),
    logins as materialized (select * from rowbell.dispatcher_group_logins() as login)
    select distinct on (l.privilege, l.target, l.grantee)
           e.object, e.name, l.privilege || ' ' || l.target, l.grantee, l.relation
      from entries e cross join logins d
     cross join rowbell.dispatcher_lacks(d.login, e.relations, e.root, plan_grants.caller) l
      left join unnest(steps) with ordinality s on (s.object, s.name) = (e.object, e.name)
     where l.grantee is not null
     order by l.privilege, l.target, l.grantee, s.ordinality, e.object desc, e.name;
end $$;

-- Warns if dispatchers cannot read the tables of an index or a backfill. A type warns of that when it is checked.
create or replace function rowbell.subscription_warn_unread(target rowbell.subscriptions) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  relations constant oid[] := rowbell.subscription_tables_read(target);
  problem     text;
begin
  if relations <> '{}' then
    select concat_ws('; ', rowbell.dispatchers_denied(relations), min(rowbell.risk_text(r.what, r.owner))) into problem
      from unnest(relations) as relation cross join rowbell.table_risks(relation) r where not r.accepted;
  end if;
  if problem <> '' then
    raise warning 'rowbell: subscription %: its tables are not read until this is fixed: %', target.name, problem;
  end if;
end $$;

-- Returns the steps, which have been carried out, with the option `grants` and its effects. An entry that lacks only a
-- grant becomes a change. It warns of the new or changed subscriptions whose tables stay closed.
create or replace function rowbell.plan_with_grants(caller name, document jsonb, steps rowbell.plan_step[])
returns rowbell.plan_step[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  entry record;
  place int;
  step  rowbell.plan_step;
begin
  for entry in
      select g.object, g.name, jsonb_agg(to_jsonb(g) - '{object,name}'::text[]) as grants,
             array_agg(format('wider access: grants %s to %I, because dispatchers read it', g.privilege, g.grantee)
                       order by g.privilege, g.grantee) as effects
        from rowbell.plan_grants(caller, document, steps) g group by 1, 2 order by 1 desc, 2 loop
    select coalesce(min(s.ordinality), cardinality(steps) + 1) into place
      from unnest(steps) with ordinality s where (s.object, s.name) = (entry.object, entry.name);
    step := case when place <= cardinality(steps) then steps[place]
                 else rowbell.plan_step_new(caller, document ->> 'name', entry.object, entry.name) end;
    continue when coalesce(step.problem, step.broken) is not null;
    step.action := coalesce(nullif(step.action, 'none'), 'change');
    step.stored_name := coalesce(step.stored_name, case when place > cardinality(steps) then entry.name end);
    step.effects := step.effects || entry.effects;
    step.options := coalesce(step.options, '{}') || jsonb_build_object('grants', entry.grants);
    steps[place] := step;
  end loop;
  perform rowbell.subscription_warn_unread(t) from unnest(steps) s join rowbell.subscriptions t on t.name = s.name
    where s.object = 'subscription' and s.action in ('add', 'change', 'replace')
      and rowbell.may_manage(plan_with_grants.caller, t.owner);
  return steps;
end $$;

-- INTERNAL for record, publish, subscribe, index, operator.
-- Does for rowbell.apply what plan_with_grants does. It grants nothing.
create or replace function rowbell.apply_find_grants(
  document jsonb, steps rowbell.plan_step[], ticket text default rowbell.caller_ticket())
returns rowbell.plan_step[]
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  return rowbell.plan_with_grants(rowbell.caller_of(ticket, 'rowbell.apply'), document, steps);
end $$;

-- INTERNAL for record, publish, subscribe, index, operator.
-- Makes the grants of some steps. GRANT locks no table, and PostgreSQL fails the second of two transactions that change
-- a table's row in the catalog. So it takes a lock that keeps DDL out, but neither readers nor writers, and tries again
-- if it meets another GRANT. A caller that may not write to a table can take only a weaker lock. That must also do
-- beside a vacuum, which can hold the stronger one for hours. Unlike DDL, a vacuum has no transaction id.
create or replace function rowbell.apply_grants(steps rowbell.plan_step[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  theirs     constant text := current_setting('lock_timeout');
  give_up    constant timestamptz := clock_timestamp() + coalesce(nullif(theirs::interval, '0'), '10 s');
  statements text;
  relations  oid[];
  vacuumed   oid[];
  mode       text;
begin
  select string_agg(format('grant %s to %I', g.privilege, g.grantee), '; '), array_agg(distinct g.relation),
         case when bool_and(has_table_privilege(g.relation, 'update, delete, truncate'))
              then 'share update exclusive' else 'access share' end
    into statements, relations, mode
    from unnest(steps) s
   cross join jsonb_to_recordset(s.options -> 'grants') as g (privilege text, grantee name, relation oid);
  while statements is not null loop
    vacuumed := array(
      with locks as materialized (select * from pg_locks)
      select l.relation from locks l join pg_database d on d.oid = l.database and d.datname = current_database()
       where l.relation = any (relations) and l.mode = 'ShareUpdateExclusiveLock' and l.granted
         and not exists (select from locks x where x.pid = l.pid and x.locktype = 'transactionid'));
    begin
      perform rowbell.lock_gently(vacuumed, 'access share');
      perform rowbell.lock_gently(array(select unnest(relations) except select unnest(vacuumed)), mode);
      perform set_config('lock_timeout', '10ms', true);
      execute statements;
      perform set_config('lock_timeout', theirs, true);
      return;
    exception when lock_not_available or internal_error then   -- "tuple concurrently updated"
      if clock_timestamp() >= give_up then
        raise exception 'rowbell.apply: another transaction is in the way of: %', statements
          using errcode = 'lock_not_available', detail = sqlerrm, hint = 'Apply again.';
      end if;
    end;
    perform pg_sleep_for('100 ms');
  end loop;
end $$;
