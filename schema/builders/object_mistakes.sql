-- The mistakes of an object type (routing/mistakes.sql). A type with a fault (type_faults.sql) makes no events. One
-- with a mistake works, but sends wrong events or too few.

-- Returns the mistake if a tracked type's `becomes` waits for a state that can pass between two reads, or else NULL.
create or replace function rowbell.track_step_mistake(source jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (select format('becomes: a tracked type misses a value of %I that lasts only briefly, or passes during an '
                        'outage. To get each step, use a type with `from`, and without `track` or `of`. If the '
                        'latest state is enough, replace becomes with the condition: %s',
                        min(t.name), rowbell.becomes_condition(source))
            from rowbell.becomes_tests(source -> 'becomes') t
           where source ? 'track' and not (t.is_negated and t.choices = '[null]') having count(*) > 0);
end $$;

-- Returns the mistakes of a type, which need not be stored. Their hints are meant for the caller.
create or replace function rowbell.object_mistakes(caller name, declared rowbell.object_types) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  mistakes text[];
begin
  if declared.source is null then
    return '{}'::text[];
  end if;
  mistakes := array(select rowbell.object_misreadings(declared)) || rowbell.track_step_mistake(declared.source);
  if not declared.source ? 'of' then   -- the rest is said of the other type
    mistakes := mistakes || array(select u.detail from rowbell.track_unfollowed(declared) u)
      || array(select rowbell.object_unmet_needs(declared))
      || rowbell.zone_mistake(rowbell.object_times_without_zone(declared))
      || array(select concat_ws('. ', f.detail, f.hint) from rowbell.object_type_flaws(caller, declared) f);
  end if;
  if current_setting('rowbell.templates_checked', true) is distinct from 'true' then   -- else its body changes next
    mistakes := mistakes || rowbell.body_delete_problem((rowbell.object_head(declared)).name, declared);
  end if;
  return array_remove(mistakes, null);
end $$;

-- Returns the columns of a table that a type reads, and that can change without an event. Neither need be stored.
create or replace function rowbell.object_unwatched(declared rowbell.object_types, publication rowbell.published)
returns setof name
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
declare
  root constant rowbell.published := case publication.name when declared.source ->> 'from' then publication end;
begin
  if declared.source ? 'track' then
    return query select rowbell.columns_unwatched(rowbell.track_reader(publication, array(
      select unnest(n.columns) from rowbell.join_nodes(declared.settings) n where n.name = publication.name
      union
      select rowbell.included_column(root, c)::text
        from unnest(rowbell.object_captured_columns(declared, root)) as c where root.name is not null
      union
      select unnest(coalesce(c.columns, rowbell.table_columns(c.relation)::text[]))
        from jsonb_array_elements(declared.settings #> '{computed,members}') as m
       cross join rowbell.compute_columns(m) c where c.relation = publication.relation
      except select null)), publication);
  elsif publication.name in (select rowbell.object_watched_tables(declared)) then
    return query select rowbell.columns_unwatched(rowbell.object_as_worker(declared, root), publication);
  end if;
end $$;

-- Returns each stored subscription and untracked type that follows a column which a table does not watch.
create or replace function rowbell.watch_shortfalls(publication rowbell.published)
returns table (object text, name text, owner name, unwatched name)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  if publication.watch is null then
    return;
  end if;
  return query
    with alike as materialized (   -- there may be thousands of equal endpoints
      select array_agg(s.id) as ids from rowbell.subscriptions s
       where (s.kind = 'index' or s.condition is not null)
         and (rowbell.scope_of(publication.tenant::text) <> s.scope) is not true
       group by rowbell.flaws_options(s), s.settings -> 'kept_columns', rowbell.condition_outline(s.condition))
    select 'subscription', s.name, s.owner, c
      from alike a
     cross join rowbell.columns_unwatched((select k from rowbell.subscriptions k where k.id = a.ids[1]),
                                          publication) as c
     cross join lateral (select * from rowbell.subscriptions k where k.id = any (a.ids) offset 0) s
    union all
    select 'type', h.name, h.owner, c
      from rowbell.object_types o cross join rowbell.object_unwatched(o, publication) as c
     cross join rowbell.object_head(o) h where not o.source ? 'track';
end $$;

-- Refuses an option watch that newly leaves the caller's subscriptions or types short. It only warns for a table that
-- was made again, as by a reset whose later migrations mend it. apply derives the columns instead (plan_derived.sql).
create or replace function rowbell.watch_check(
  caller name, was rowbell.published, earlier rowbell.published, wanted rowbell.published)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  short record;
begin
  if wanted.watch is null or wanted.watch = was.watch or rowbell.is_following() or rowbell.is_applying() then
    return;
  end if;
  for short in
      select is_own, format('table %s does not watch %s, so an update of only that is missed by %s. Add it to the '
                            'option watch', wanted.name, string_agg(distinct n.unwatched, ', '),
                            case when is_own then left(string_agg(distinct n.object || ' ' || n.name, ', '), 300)
                                 else count(distinct n.name) || ' of other owners' end) as mistake
        from (select * from rowbell.watch_shortfalls(wanted) except select * from rowbell.watch_shortfalls(was)) n
       cross join rowbell.may_manage(caller, n.owner) as is_own
       group by is_own order by is_own desc loop
    perform rowbell.mistake_tell('rowbell.publish', short.mistake,
                                 short.is_own and earlier.id is not distinct from was.id);
  end loop;
end $$;
