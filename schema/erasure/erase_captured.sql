-- An erasure does not select every event with its person's values. Those of children and of shared rows have no scope,
-- and a joined row need not have the subject or the text. But most such values were captured only for a builder. Once
-- that has done its job, nobody can get them any more, so each erasure drops them, whoever's they are.

-- Returns what someone other than a builder can get of the values of an event: what a subscription reads, and what the
-- table includes although no type needs it. An event with a scope also keeps its context, and all that the table
-- includes in writing: its tenant may yet subscribe to them.
create or replace function rowbell.values_wanted(
  event_type int, has_scope boolean, stored rowbell.event_values, out places int[], out has_context boolean)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  publication constant rowbell.published := (
    select p from rowbell.published_tables() p where p.id = stored.published_id);
  types       constant rowbell.object_types[] := array(
    select o from rowbell.built_types() o where publication.name = any (rowbell.object_tables(o)));
  readers     constant rowbell.subscriptions[] := array(
    select s from rowbell.routes_matching(event_type, case when has_scope then '*' end) r
      join rowbell.subscriptions s on s.id = r.subscription_id where rowbell.kind_events(s.kind) <> 'rows');
  names       constant text[] := array(
    (select unnest((rowbell.published_written(publication)).include::text[])
     except
     select n.name from unnest(types) o cross join rowbell.object_needs(o, publication) n
      where n.need <> 'watch' and not has_scope)
    union
    select unnest(rowbell.call_texts(s.settings, 'include') || s.condition_columns) from unnest(readers) s);
begin
  places := case when array_position(names, null) is null   -- NULL stands for a whole side
                 then array(select f.place from rowbell.values_find(stored, names) f where f.place is not null)
                 else array(select generate_subscripts(rowbell.values_names(stored), 1)) end;
  has_context := has_scope or cardinality(types) = 0 or exists (
    select from unnest(readers) s
     where s.settings @> '{"context": true}' or rowbell.condition_may_read_values(s.condition));
end $$;

-- Returns values with only these places. The others look as if capture had left them out.
create or replace function rowbell.values_reduced(stored rowbell.event_values, places int[], has_context boolean)
returns rowbell.event_values
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  for place in 1 .. coalesce(cardinality(coalesce(stored.new, stored.old)), 0) loop
    continue when place = any (places) or coalesce(stored.new[place], stored.old[place]) is null;
    if rowbell.values_have_repeats(stored.unchanged) then
      stored.old := rowbell.values_old(stored.old, stored.new, stored.unchanged);
      stored.unchanged := null;
    end if;
    if stored.old is not null then
      stored.old[place] := null;
    end if;
    if stored.new is not null then
      stored.new[place] := null;
    end if;
  end loop;
  stored.context := case when has_context then stored.context end;
  return stored;
end $$;

-- Returns those of these changes of children that the unbuilt event of a root may have to undo (schema/rewind/). Where
-- the link is not the root's key, any root counts.
create or replace function rowbell.children_awaited(seqs bigint[]) returns setof bigint
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  child   record;
  unbuilt jsonb;   -- the time of the first of these events for each link
begin
  for child in select o.subscription_id, root.name, root.key::text[], w as way, n.parent, n.ours
                 from rowbell.built_types() o cross join rowbell.published_named(o.source ->> 'from') root
                cross join rowbell.rewound_tree(o.settings) as tree cross join unnest(rowbell.child_ways(o, tree)) w
                 join rowbell.join_nodes(tree) n on n.id = w.node
                where rowbell.object_reads_rows(o) and w.if_left is null
                  and exists (select from rowbell.events e
                               where e.seq = any (seqs) and e.type_id = any (w.type_ids)) loop
    select jsonb_object_agg(r.link, r.occurred_at) into unbuilt
      from (select coalesce(case when child.parent = 1 then rowbell.link_hash((child.way).id, array(
                     select rowbell.percent_decode(split_part(e.key, '/', array_position(child.key, child.ours[place])))
                       from unnest((child.way).places) as place))::text end, 'any') as link,
                   min(e.occurred_at) as occurred_at
              from (select j.event_seq from rowbell.job_states j where j.subscription_id = child.subscription_id
                    union all select a.event_seq from rowbell.events_set_aside a
                    union all select u.seq from rowbell.events u
                               where u.fanned_out_at is null and u.poisoned_at is null and u.retry_at is null) o (seq)
             cross join lateral (select * from rowbell.events x where x.seq = o.seq offset 0) e
             where e.type_id = any ((select rowbell.table_type_ids(child.name))::int[]) and e.key is not null
               and rowbell.erased_at(e.seq) is null
             group by 1) r;
    return query
      select e.seq from rowbell.events e cross join rowbell.child_event_notes(child.way, e) n
       where unbuilt is not null and e.seq = any (seqs)
         and e.fanned_out_at >= least((unbuilt ->> n.link::text)::timestamptz, (unbuilt ->> 'any')::timestamptz);
  end loop;
end $$;

-- Returns those of these events that have values only for builders, with the values that remain without these.
--   is_built  no builder, tracker or index has a job for it, nor may get one, and no fold or root needs it
create or replace function rowbell.builders_values(seqs bigint[])
returns table (seq bigint, subject text, reduced rowbell.event_values, is_built boolean)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    with captured as materialized (
      select e.*, v.stored, has_scope,
             row(e.type_id, has_scope, (v.stored).published_id, (v.stored).columns)::text as label
        from rowbell.events e cross join lateral (
          select x from rowbell.event_values x
           where x.event_seq = e.seq and x.subscription_id = 0 offset 0) as v (stored)
       cross join cast(rowbell.scope_tenant(e.scope) is not null as boolean) as has_scope
       where e.seq = any (seqs) and rowbell.event_kind(e) <> 'domain'),
    -- Values with the same label share their fate, so one of them is asked.
    wanted as materialized (
      select array_agg(w.places::text) as places, array_agg(w.has_context) as contexts, array_agg(l.label) as labels
        from (select distinct on (c.label) c.* from captured c order by c.label) l
       cross join rowbell.values_wanted(l.type_id, l.has_scope, l.stored) w)
    select c.seq, c.subject, r.reduced,
           c.fanned_out_at is not null and c.seq not in (select rowbell.children_awaited(seqs))
           and (select s.fanned_out_at is null from rowbell.events s where s.seq = c.fanout_via[1]) is not true
           and not exists (select from unnest(c.fanout) as taker
                            where rowbell.job_exists(taker, c.seq)
                              and (select rowbell.kind_lane(s.kind) = 'index' from rowbell.subscriptions s
                                    where s.id = taker))
      from wanted w cross join captured c cross join array_position(w.labels, c.label) as nth
     cross join lateral (
       select rowbell.values_reduced(c.stored, w.places[nth]::int[], w.contexts[nth]) offset 0) as r (reduced)
     where r.reduced *<> c.stored;
end $$;

-- Adds these subjects to those whose values a job still needs.
create or replace function rowbell.erasure_noting_unbuilt(erasure rowbell.erasure, subjects text[])
returns rowbell.erasure
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  most_named constant int := 20;
begin
  erasure.unbuilt := array(select distinct unnest(erasure.unbuilt || subjects) order by 1 limit most_named);
  return erasure;
end $$;

-- Drops the values that only builders needed from some events: those without a scope, and those of the tenants that
-- the erasure names or has found. It cannot know which tenants an interrupted one had found, so it then takes all.
-- A subject's erasure reads no event if there is no sign of an object type.
create or replace function rowbell.erase_builders_values(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  most_read constant int := 1000;
  tenants   constant text[] := array_remove(
    erasure.scope || array(select distinct k::jsonb ->> 1 from jsonb_object_keys(erasure.groups) as k), null);
  takes_all constant boolean := erasure.scope is null and exists (
    select from rowbell.erasures n where n.scope is null and n.began_at <> erasure.began_at);
  seqs      bigint[];
  captured  record;
  unbuilt   text[];
begin
  if erasure.subject is not null and not exists (select from rowbell.built_types())
     and not exists (select from rowbell.source_notes) then
    return rowbell.erasure_next_phase(erasure);
  end if;
  select array_agg(l.seq)
           filter (where takes_all or rowbell.scope_tenant(l.scope) is null
                         or rowbell.scope_tenant(l.scope) = any (tenants)),
         case when count(*) = most_read then min(l.seq) end
    into seqs, erasure.before_seq
    from (select e.seq, e.scope from rowbell.events e where e.seq < coalesce(erasure.before_seq, 9223372036854775807)
           order by e.seq desc limit most_read) l;
  for captured in select b.subject, b.is_built, (b.reduced).* from rowbell.builders_values(seqs) b loop
    if captured.is_built then
      update rowbell.event_values v
         set old = captured.old, new = captured.new, unchanged = captured.unchanged, context = captured.context
       where v.event_seq = captured.event_seq and v.subscription_id = 0;
    else
      unbuilt := unbuilt || captured.subject;
    end if;
  end loop;
  erasure := rowbell.erasure_noting_unbuilt(erasure, unbuilt);
  return case when erasure.before_seq is null then rowbell.erasure_next_phase(erasure) else erasure end;
end $$;

-- Names the values that these events keep: `lines.sku` for a column, `lines (context)`, the type of a recorded or an
-- object event, and `rowbell.*` for alerts. `reduced` takes the place of the captured values of some of them.
create or replace function rowbell.stored_value_names(seqs bigint[], reduced rowbell.event_values[]) returns setof text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  replaced constant bigint[] := array(select r.event_seq from unnest(reduced) r);
begin
  return query
    with kept (seq, stored) as (
      select r.event_seq, r from unnest(reduced) r
      union all
      select s.seq, v.stored from (select unnest(seqs) except select unnest(replaced)) as s (seq) left join lateral (
        select x from rowbell.event_values x where x.event_seq = s.seq offset 0) as v (stored) on true)
    select unnest(case when table_name is not null
                         then array(select table_name || '.' || unnest(k.names)
                                    union all
                                    select table_name || ' (context)' where k.has_context)
                       when t.type ^@ 'rowbell.' then '{rowbell.*}'
                       when k.has_data then array[t.type] end)
      from (select distinct e.type_id, e.op,
                   array(select n.name from unnest(rowbell.values_names(v.stored), (v.stored).old, (v.stored).new)
                                            as n (name, old, new)
                          where coalesce(n.old, n.new) is not null and not rowbell.is_own_value(n.name)) as names,
                   case when rowbell.event_kind(e) = 'backfill' then e.data ->> 'table' end as read_table,
                   (v.stored).context is not null as has_context,
                   e.data <> '{}' and rowbell.erased_at(e.seq) is null or (v.stored).context is not null as has_data
              from kept v cross join lateral (select * from rowbell.events x where x.seq = v.seq offset 0) e) k
     cross join lateral (select y.type from rowbell.event_types y where y.id = k.type_id offset 0) t
     cross join coalesce(rowbell.event_table(t.type, k.op), k.read_table) as table_name;
end $$;

-- Notes what these events without a scope keep, for the report.
create or replace function rowbell.erasure_noting_unscoped(erasure rowbell.erasure, seqs bigint[])
returns rowbell.erasure
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  builders record;
begin
  select array_agg(b.reduced) filter (where b.is_built) as reduced,
         array_agg(b.subject) filter (where not b.is_built) as unbuilt
    into builders from rowbell.builders_values(seqs) b;
  erasure.unscoped := array(
    select unnest(erasure.unscoped) union select rowbell.stored_value_names(seqs, builders.reduced) order by 1);
  return rowbell.erasure_noting_unbuilt(erasure, builders.unbuilt);
end $$;
