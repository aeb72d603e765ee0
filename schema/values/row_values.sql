-- Which row values a subscription takes, and how they are coalesced (docs/events/row-values.md). No role is granted
-- rowbell.event_values: value_reading.sql reads it, and checks the owner's rights each time. No message of this file
-- quotes a value.

-- ---- what a subscription reads

-- Returns the values that a condition reads: the side (old, new or changed) and the column. The column is NULL where
-- the condition reads a side as a whole. The last two alternatives of the pattern skip string literals, and tests for
-- whether a side is present.
create or replace function rowbell.condition_reads(condition jsonpath) returns table (side text, name text)
language sql immutable   -- a strict function would not be inlined, and be planned at each call
begin atomic
  select coalesce(m[1], m[3], m[5], 'any'), coalesce(m[2], m[4])::jsonb #>> '{}'
    from regexp_matches(condition::text,
           $re$\$\."(old|new)"\.("(?:[^"\\]|\\.)*")|\$\."(changed)"(?:\[\*\])? [=!]= ("(?:[^"\\]|\\.)*")$re$
           || $re$|\."(old|new|changed)"|(\$\.\*)$re$
           || $re$|exists \(\$\."(?:old|new|changed)"\)|"(?:[^"\\]|\\.)*"$re$, 'g') as m
   where coalesce(m[1], m[3], m[5], m[6]) is not null;
end;

-- Stores the result of condition_reads with the subscription, because it costs more than evaluating the condition.
create or replace function rowbell.condition_note_reads() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  select coalesce(array_agg(r.name), '{}'), coalesce(array_agg(r.side), '{}')
    into new.condition_columns, new.condition_sides
    from rowbell.condition_reads(new.condition) r;
  return new;
end $$;
create or replace trigger reads_of_condition before insert or update of condition on rowbell.subscriptions
  for each row execute function rowbell.condition_note_reads();

-- Returns the columns that a subscription receives or filters by.
create or replace function rowbell.values_columns(target rowbell.subscriptions) returns text[]
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return array(select jsonb_array_elements_text(target.settings -> 'include')
               union select r.name from rowbell.condition_reads(target.condition) r where r.name is not null);
end $$;

-- Returns the publications whose events the subscription with this id and scope gets. PostgreSQL inlines it, so one
-- query can ask for many subscriptions.
create or replace function rowbell.routed_tables(subscription int, its_scope text) returns setof rowbell.published
language sql stable
begin atomic
  select p.*
    from (select distinct left(t.type, -length('.create')) as name
            from rowbell.routes r join rowbell.event_types t on t.id = r.type_id
           where r.subscription_id = subscription
             and right(t.type, length('.create')) in ('.create', '.update', '.delete')) n
   -- Each tenant may have a table of this name. The index finds the tenant's, unless its scope is stored as a digest.
   cross join lateral (
     select k.* from rowbell.published k
      where k.name = n.name and coalesce(k.tenant, '') = any (array['', its_scope]::name[])
        and not starts_with(its_scope, 'sha256:')
     union all
     select k.* from rowbell.published k
      where k.name = n.name and starts_with(its_scope, 'sha256:') is not false) p
   where p.tenant is null or its_scope is null or rowbell.scope_of(p.tenant::text) = its_scope;
end;

-- The same, with a plan that does not depend on the caller's query.
create or replace function rowbell.values_tables(target rowbell.subscriptions) returns setof rowbell.published
language plpgsql stable rows 3 set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan set enable_seqscan = off set jit = off as $$
begin
  return query select * from rowbell.routed_tables(target.id, target.scope);
end $$;

-- Returns the stored OID of a publication's table, if it is still right. The planner inlines it.
create or replace function rowbell.stored_relation(published_id int) returns table (relation oid)
language sql stable
begin atomic
  select g.tgrelid from pg_trigger g
   where g.tgrelid = (select p.relation_oid from rowbell.published p where p.id = published_id)
     and g.tgname = '~rowbell_truncate'
     and g.tgfoid = to_regproc(concat('rowbell.capture_', published_id, '_truncate'));
end;

-- Returns the table of a publication, or NULL if it is gone. As in capture_covers, the stored OID is tried first.
create or replace function rowbell.values_relation(published_id int) returns oid
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  relation oid;
begin
  select s.relation into relation from rowbell.stored_relation(published_id) s;
  if not found then
    select t.relation into relation from rowbell.published_tables() t where t.id = published_id;
  end if;
  return relation;
end $$;

-- ---- checks when a subscription is added or changed

-- Returns why the owner of a subscription may not have its columns, or NULL if it may.
create or replace function rowbell.values_problem(target rowbell.subscriptions) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  columns constant text[] := rowbell.values_columns(target);
begin
  return (select d.problem
            from rowbell.published_tables() p
           cross join rowbell.columns_denied(
             target.owner, p.relation,
             array(select rowbell.included_column(p, c)::text from unnest(columns) c
                    where c = any (rowbell.included_names(p)))) as d (problem)
           where p.id = any (array(select t.id from rowbell.values_tables(target) t
                                    where rowbell.included_names(t) && columns))
             and (target.scope is null or p.scope is not null or p.tenant is not null)
             and p.relation is not null and d.problem is not null limit 1);
end $$;

-- Returns the columns of a subscription that none of its tables includes.
create or replace function rowbell.values_unknown(target rowbell.subscriptions) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(select unnest(rowbell.values_columns(target))
               except select unnest(rowbell.included_names(p)) from rowbell.values_tables(target) p order by 1);
end $$;

-- True if a change of a subscription has no bearing on what it sends, where, or with whose rights.
create or replace function rowbell.change_only_tunes(was rowbell.subscriptions, stored rowbell.subscriptions)
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  tuning constant text[] := rowbell.option_keys('tuning');
begin
  return (stored.owner, stored.types, stored.scope, stored.condition::text, stored.settings - tuning)
         is not distinct from (was.owner, was.types, was.scope, was.condition::text, was.settings - tuning);
end $$;

-- Returns the columns that a table has dropped, and that a subscription begins to read of it. Their stored values have
-- no grants left, so they would go to a role that was granted the table only after the drop.
create or replace function rowbell.values_newly_dropped(
  was rowbell.subscriptions, stored rowbell.subscriptions, tables_before int[])
returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  unknown constant text[] := rowbell.values_unknown(stored);
begin
  return array(
    select distinct c from unnest(rowbell.values_columns(stored)) c cross join rowbell.values_tables(stored) t
     cross join lateral (select * from rowbell.published_tables() o where o.id = t.id offset 0) p
     where (t.attnums ? c or t.renamed ? c)
       and (p.id <> all (tables_before) or c <> all (rowbell.values_columns(was)))
       and case when rowbell.included_column(p, c) is not null or not rowbell.column_was_dropped(p, c) then false
                when c = any (unknown) then true
                -- Another table has the name, so it is refused only while it would reveal something.
                else not rowbell.owns(stored.owner, p.relation) and exists (
                  select from rowbell.event_values v cross join unnest(rowbell.values_names(v)) as n
                   where v.published_id = p.id and rowbell.column_noted(p, n) = rowbell.column_noted(p, c)) end
     order by 1);
end $$;

-- Checks the columns that a subscription reads, just after it was stored. `was` is its previous row, or NULL.
-- `tables_before` has the ids of its previous tables, or is NULL if they are the same.
create or replace function rowbell.values_check(
  caller name, was rowbell.subscriptions, subscription_id int, tables_before int[] default null)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  subscription rowbell.subscriptions;
  problem      text;
  unknown      text[];
begin
  select * into subscription from rowbell.subscriptions x where x.id = subscription_id;
  if subscription.condition::text is distinct from was.condition::text and not subscription.settings ? 'include'
     and exists (select from rowbell.condition_reads(subscription.condition) r where r.name is null and r.side <> 'any')
     and exists (select from rowbell.values_tables(subscription) p where p.include is not null) then
    raise warning 'rowbell: the condition of % sees only the columns that it names as in $.new.COLUMN, '
                  'or that the subscription includes', subscription.name;
  end if;
  if rowbell.values_columns(subscription) = '{}'
     or not subscription.settings ? 'include' and not exists (select from rowbell.values_tables(subscription))
     or rowbell.change_only_tunes(was, subscription) then
    return;
  end if;
  perform rowbell.acts_as_check('rowbell', caller, subscription.owner,
                                format('subscription %s reads row values', subscription.name));
  problem := rowbell.values_problem(subscription);
  if problem is not null then
    raise exception 'rowbell: %', problem using errcode = 'insufficient_privilege';
  end if;
  unknown := array(select c from unnest(rowbell.values_unknown(subscription)) c
                    where subscription.settings -> 'include' ? c and (was.settings -> 'include' ? c) is not true);
  if unknown <> '{}' and exists (select from rowbell.values_tables(subscription)) then
    raise exception 'rowbell: no table of subscription % includes the column %',
      subscription.name, array_to_string(unknown, ', ')
      using errcode = 'invalid_parameter_value',
            hint = concat('Its owner adds it first, and names the included columns again: '
                          'rowbell table set TABLE --include COLUMN,...', rowbell.rehearsal_hint());
  end if;
  unknown := rowbell.values_newly_dropped(was, subscription, tables_before);
  if unknown <> '{}' then
    raise exception 'rowbell: subscription % would read the dropped column %',
      subscription.name, array_to_string(unknown, ', ')
      using errcode = 'invalid_parameter_value', hint = 'Take it out of the subscription''s include and condition.';
  end if;
end $$;

-- ---- coalescing

-- INTERNAL for relay.
-- Notes that the jobs `latest` stand for the events `covered`; the arrays are of equal length. For a subscription with
-- values, the job gets its own row in event_values, with the first old and the last new values by version. The values
-- are copied, because the covered events can be pruned first. Returns the number of new rows.
create or replace function rowbell.values_coalesce(subscription_ids int[], latest bigint[], covered bigint[])
returns bigint
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  merged bigint;
begin
  with pairs as materialized (
    select u.* from unnest(subscription_ids, latest, covered) as u (subscription_id, latest, seq)
     where (select s.settings ? 'include' from rowbell.subscriptions s where s.id = u.subscription_id)),
  -- `offset 0` keeps each lateral subquery a lookup by key, so that the planner cannot join whole tables.
  members as materialized (
    select m.subscription_id, m.latest, e.op, v.stored, rowbell.values_version(m.seq, v.stored) as version
      from (select p.subscription_id, p.latest, p.seq from pairs p
            union select p.subscription_id, p.latest, p.latest from pairs p) m
     cross join lateral (select x.op, x.subject, x.scope from rowbell.events x where x.seq = m.seq offset 0) e
      left join lateral (select x as stored from rowbell.event_values x
                          where x.event_seq = m.seq and x.subscription_id = 0 offset 0) v on true
     where e.op is not null
       and (select (x.subject, x.scope) is not distinct from (e.subject, e.scope)
              from rowbell.events x where x.seq = m.latest)),
  ends as (
    select m.subscription_id, m.latest, (array_agg(m.op order by m.version collate "C"))[1] as first_op,
           (array_agg(m.stored order by m.version collate "C"))[1] as first,
           (array_agg(m.stored order by m.version collate "C" desc))[1] as last
      from members m group by m.subscription_id, m.latest)
  insert into rowbell.event_values (
    event_seq, subscription_id, published_id, mark, turn, place, columns, old, new, context, traceparent)
  select g.latest, g.subscription_id, (g.last).published_id, (g.last).mark, (g.last).turn, (g.last).place,
         (g.last).columns,
         case when g.first_op in ('update', 'delete') then   -- the table may have included other columns then
           array(select old_values[rowbell.values_same_column(g.first, g.last, place)]
                   from rowbell.values_old((g.first).old, (g.first).new, (g.first).unchanged) as old_values
                  cross join generate_subscripts(rowbell.values_names(g.last), 1) as place order by place) end,
         (g.last).new, (g.last).context, (g.last).traceparent
    from ends g where (g.last).columns is not null
  on conflict do nothing;
  get diagnostics merged = row_count;
  return merged;
end $$;
