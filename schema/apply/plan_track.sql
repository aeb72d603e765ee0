-- What a plan checks and says for tracked types. A type with `of` is a *follower*, and the type that it names is its
-- *leader*.

-- Returns the step of a follower's leader, or NULL if it is not among these.
create or replace function rowbell.plan_leader(step rowbell.plan_step, steps rowbell.plan_step[])
returns rowbell.plan_step
language sql immutable
return (select s from unnest(steps) s
         where step.options -> 'source' ? 'of' and s.object = 'type' and s.name = step.options #>> '{source,of}'
         limit 1);

-- True if a follower's leader has a new source that is refused, so that the follower cannot be checked.
create or replace function rowbell.plan_leader_is_refused(step rowbell.plan_step, steps rowbell.plan_step[])
returns boolean
language sql stable
return case when step.options -> 'source' ? 'of' then exists (
  select from rowbell.plan_leader(step, steps) l
   where l.problem is not null and (l.options -> 'source' = (rowbell.object_type_named(l.name)).source) is not true)
  else false end;

-- Returns the step of a follower, given those of all types. If only its leader changes, it gets the action `none`, so
-- that it is checked afterwards.
create or replace function rowbell.plan_follower(step rowbell.plan_step, types rowbell.plan_step[])
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  leader constant rowbell.plan_step := rowbell.plan_leader(step, types);
begin
  if leader.name is null or leader.problem is not null then
    return step;
  end if;
  step.problem := format('of: %s ', leader.name) || case
    when leader.options = '{"source": null}' then 'is no longer in the file: name a type that has `from` and `track`'
    else rowbell.track_leader_problem(step.name, leader.name, leader.options -> 'source') end;
  if leader.action = 'change' and coalesce(step.action, 'keep') = 'keep' then
    step.action := 'none';
    step.broken := null;
    step.effects := '{}'::text[];
  end if;
  return step;
end $$;

-- Returns a step with an edit that can send many deletes (tracking/track_edits.sql), and with its entry as it would be
-- without that edit.
create or replace function rowbell.plan_with_deletes(step rowbell.plan_step, edit text, former jsonb)
returns rowbell.plan_step
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  if edit is not null then
    step.deletes := edit;
    step.former := former;
    step.effects := step.effects || (edit || ', so rowbell apply needs --allow-deletes');
  end if;
  return step;
end $$;

-- Does that for the step of a changed type, given those of all types. A follower that keeps its leader has no edit.
create or replace function rowbell.plan_type_deletes(step rowbell.plan_step, types rowbell.plan_step[])
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  stored constant rowbell.object_types := rowbell.object_type_named(step.name);
  source constant jsonb := step.options -> 'source';
begin
  return rowbell.plan_with_deletes(
    step,
    rowbell.track_source_edit(step.name, stored.source, case
      when not source ? 'of' then source
      when source -> 'of' is distinct from stored.source -> 'of' then coalesce(
        (rowbell.plan_leader(step, types)).options -> 'source', (rowbell.object_type_named(source ->> 'of')).source)
      end),
    step.options - 'source' || rowbell.source_written(stored.source));
end $$;

-- Does that for the step of a changed table with the entry `given`.
create or replace function rowbell.plan_table_deletes(
  step rowbell.plan_step, given jsonb, was rowbell.published, wanted rowbell.published)
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  keys constant text[] := '{key,scope,subscope,soft_delete}'::text[];
  edit constant text := rowbell.track_table_edit(step.caller, was, wanted);
begin
  return case when edit is null then step else rowbell.plan_with_deletes(step, edit, given - keys || (
    select coalesce(jsonb_object_agg(o.key, o.value), '{}') from jsonb_each(rowbell.published_options(was)) o
     where o.key = any (keys))) end;
end $$;

-- Estimates the bytes of a type's copies with their indexes, from the planner's statistics.
create or replace function rowbell.track_copies_bytes(declared rowbell.object_types, roots bigint) returns bigint
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  copy_bytes    constant int := 200;   -- the row without its object, and its entries in two indexes
  member_bytes  constant int := 14;    -- what jsonb adds to a name and its value
  unknown_bytes constant int := 24;    -- a value without statistics
  lists         constant oid[] := array(
    select (rowbell.published_named(n.name)).relation from rowbell.join_nodes(declared.settings) n where n.many);
begin
  return roots * copy_bytes + (
    select coalesce(sum(m.copies * (member_bytes + octet_length(m.name) + coalesce(m.width, unknown_bytes))), 0)
      from (select c.name::text,
                   case when cardinality(c.path) > 1 and c.relation = any (lists)
                        then rowbell.table_rows_expected(c.relation) else roots end,
                   (select max(s.avg_width * (1 - s.null_frac))::int
                      from pg_class k join pg_namespace n on n.oid = k.relnamespace
                      join pg_stats s on (s.schemaname, s.tablename, s.attname) = (n.nspname, k.relname, c.name)
                     where k.oid = c.relation)
              from rowbell.object_columns(declared.settings) c
            union all
            select jsonb_object_keys(declared.source -> 'compute'), roots, null) as m (name, copies, width));
end $$;

-- Returns the side effects that tracking adds to a type's step, given its rows before and after the rehearsal.
create or replace function rowbell.plan_track_effects(was rowbell.object_types, stored rowbell.object_types)
returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  tracker constant rowbell.trackers := (
    select t from rowbell.trackers t where t.subscription_id = stored.subscription_id);
  root    rowbell.published;
  roots   bigint;
begin
  if tracker.subscription_id is null then
    return array(select 'its copies are removed when their last events are made, unless another type shares them'
                  where was.source ? 'track');
  end if;
  root := rowbell.published_named(stored.source ->> 'from');
  roots := rowbell.table_rows_expected(root.relation);
  return array(
    select case when rowbell.object_root_id(was) = root.id and was.subscription_id <> stored.subscription_id
                then 'it keeps its former definition until its first walk ends'
                else 'it begins when its first walk ends: earlier changes make no events' end
     where tracker.begun_at is null
    union all
    select format('it keeps a copy of each object: about %s for %s row%s of table %s',
                  pg_size_pretty(rowbell.track_copies_bytes(stored, roots)), roots, case when roots <> 1 then 's' end,
                  root.name)
     where was.subscription_id is distinct from stored.subscription_id and not exists (
             select from rowbell.built_types() o
              where o.subscription_id = stored.subscription_id and o.type_id <> stored.type_id)
    union all
    select format('shared join %s: a change of one row of table %s updates all objects that have it', n.field, n.name)
      from rowbell.join_nodes(stored.settings) n
     where not stored.source ? 'of' and not stored.settings -> 'children' @> to_jsonb(n.id) and n.through is not true
       and n.id > coalesce((stored.settings -> 'scope_node')::int, 1)
    union all
    select 'states in between can be missed, also during an outage: if each one counts, use a type without track, '
           'or test a lasting column such as paid_at'
     where stored.source ?| '{condition,becomes}');
end $$;
