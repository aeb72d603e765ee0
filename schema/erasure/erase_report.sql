-- Says what an erasure does, and what it cannot reach. docs/reference/erasure.md lists the kinds.

-- Names the values that these events have: `lines.sku` for a column, `lines (context)`, the type of a recorded or an
-- object event, and `rowbell.*` for alerts.
create or replace function rowbell.stored_value_names(seqs bigint[]) returns setof text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select unnest(case when table_name is not null
                         then array(select table_name || '.' || unnest(k.names)
                                    union all
                                    select table_name || ' (context)' where k.has_context)
                       when t.type ^@ 'rowbell.' then '{rowbell.*}'
                       when k.has_data then array[t.type] end)
      from (select distinct e.type_id, e.op, rowbell.values_names(v.stored) as names,
                   case when rowbell.event_kind(e) = 'backfill' then e.data ->> 'table' end as read_table,
                   (v.stored).context is not null as has_context,
                   e.data <> '{}' and rowbell.erased_at(e.seq) is null or (v.stored).context is not null as has_data
              from rowbell.events e left join lateral (
                select x from rowbell.event_values x where x.event_seq = e.seq offset 0) as v (stored) on true
             where e.seq = any (seqs)) k
     cross join lateral (select y.type from rowbell.event_types y where y.id = k.type_id offset 0) t
     cross join coalesce(rowbell.event_table(t.type, k.op), k.read_table) as table_name;
end $$;

-- Returns the places that may still have values of the scope or the subject. `names` is NULL for one that always may.
create or replace function rowbell.erasure_remains(erasure rowbell.erasure)
returns table (kind text, names text[], detail text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  table_name constant text := rowbell.subject_table(erasure.subject);
begin
  return query
    select r.kind, r.names, r.detail from (values
      ('unscoped', erasure.unscoped,
       'Events without a scope have these values. If one is personal, erase by subject, or wait for --keep-events.'),
      ('related',
       array(select distinct unnest(case when n.name = table_name then array[t.type] else array(
                      select n.name || '.' || unnest(rowbell.included_names(rowbell.published_named(n.name)))) end)
               from rowbell.object_types o join rowbell.event_types t on t.id = o.type_id
              cross join rowbell.join_nodes(o.settings) n
              where n.name = table_name or o.source ->> 'from' = table_name order by 1),
       'The events of joined rows have these objects or values. If one is personal, erase those subjects too.'),
      ('copies',
       array(select distinct t.type
               from rowbell.erasure_trackers(erasure) k
               join rowbell.built_types() o on o.subscription_id = k.id join rowbell.event_types t on t.id = o.type_id
              where (erasure.phases = '{}' or k.id <> all (erasure.abandoned))
                and exists (select from rowbell.erasure_copies(k.id, erasure.scope, k.key)) order by 1),
       'These tracked types have copies of rows that still exist. Delete the rows, and erase again.'),
      ('documents',
       array(select s.name from rowbell.subscriptions s
              where s.kind || '' = 'index' and rowbell.kind_of(s) = 'index' and (s.scope <> erasure.scope) is not true
              order by 1),
       'These indexes keep the document of a row until its delete is delivered.'),
      ('timers',
       array(select distinct t.type from rowbell.timers t
              where (erasure.scope is null or t.turn = hashtextextended(erasure.scope, 0) and t.scope = erasure.scope)
                and (erasure.subject is null or t.subject in (erasure.subject, erasure.row_subject)) order by 1),
       'Timers or schedules of these types have data, and will record it. Cancel them: see rowbell timer list.'),
      ('subscriptions',
       array(select s.name from rowbell.subscriptions s
              where s.scope = erasure.scope and erasure.subject is null order by 1),
       'These subscriptions of the scope have URLs and secrets. Remove them.'),
      ('requests', case when not exists (select from rowbell.portal_requests) then '{}'::text[] end,
       'The portal keeps each change of an endpoint, with its URL and description, for a day.'),
      ('answers', null,
       case when erasure.subject is null
            then 'Answers to pruned events stay until --keep-attempts, unless their subscription has this scope.'
            else 'Answers to pruned events stay until --keep-attempts.' end),
      ('addresses', null, 'The type, scope, subject and key of each event stay until --keep-events and --keep-stream.'),
      ('outside', null,
       'Receivers, backups, archived WAL and logs keep their copies. So do the database''s files, until vacuum.'))
      as r (kind, names, detail)
     where r.names is distinct from '{}';
end $$;

-- Returns the result of rowbell.erase_events.
create or replace function rowbell.erasure_report(erasure rowbell.erasure) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return jsonb_build_object(
    'events', erasure.events, 'jobs', erasure.jobs, 'running', erasure.running, 'deletes', erasure.deletes,
    'remains', array(select to_jsonb(r) from rowbell.erasure_remains(erasure) r));
end $$;
