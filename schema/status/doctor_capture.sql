-- The checks of rowbell.doctor for published tables. Planning them takes longer than running them, and PL/pgSQL keeps its plans.

-- Publications that no longer match their tables, after DDL or a restore.
create or replace function rowbell.doctor_publications() returns setof rowbell.finding
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off set plan_cache_mode = force_generic_plan as $$
declare publications constant rowbell.published[] := array(select p from rowbell.published_tables() p);
begin
  return query with findings (problem, relation, detail, sql) as (
  select 'not captured', r.relation::regclass, format('it has the triggers of %s, whose table is not found: it may be that table, by another name', p.name),
         rowbell.publish_command(jsonb_populate_record(p, jsonb_build_object('relation', r.relation::bigint)))
    from unnest(publications) p cross join rowbell.published_carriers(p.id) r
   where p.relation is null and not exists (select from rowbell.published_candidates(p))
  union all
  select 'not captured', c.relation::regclass, 'its triggers are missing, or those of another installation, as after a dump was restored in part',
         rowbell.publish_command(jsonb_populate_record(p, jsonb_build_object('relation', c.relation::bigint)))
    from unnest(publications) p cross join rowbell.published_candidates(p) c where p.relation is null
  union all
  -- An online migration copies a table and swaps the names. The triggers stay with the old table.
  select 'table was replaced', h,
         format('the triggers of %s %s, and this table has none', p.name, coalesce('are on ' || p.relation, 'were dropped with a table of this name')),
         -- One statement, so that a publish that fails undoes the unpublish. The old table's column numbers mean nothing in the new one.
         concat(rowbell.publish_command(jsonb_populate_record(
                  p, case when p.relation is null then '{}' else jsonb_strip_nulls(rowbell.published_settings(p) - 'include') end
                     || jsonb_build_object('relation', h::oid::bigint, 'attnums', '{}'::jsonb, 'renamed', rowbell.published_renames(p)))),
                ' from rowbell.unpublish(' || quote_literal(p.relation) || ')')
    from unnest(publications) p cross join rowbell.published_heirs(p) h
   where p.relation is not null or h not in (select c.relation from rowbell.published_candidates(p) c)
  union all
  select 'rows changed without events', p.relation,
         case when s.rewritten then 'the table was rewritten or made again, its triggers were off, or a column has other values'
              else coalesce('partitions came or went: ' || s.parts, 'an index has its former columns') end,
         rowbell.publish_command(p)
    from unnest(publications) p cross join rowbell.published_shape(p) as n (shape)
   cross join lateral (select rowbell.shape_rewrites(p, n.shape) is distinct from '{}',
                              (select string_agg(c.name, ', ' order by c.name) from rowbell.published_parts_changed(p) c) offset 0) as s (rewritten, parts)
   where p.relation is not null and (s.rewritten or s.parts is not null or exists (select from rowbell.shape_stale_indexes(p, n.shape)))
  union all
  select 'scope is not its schema', p.relation, format('its events still go to the scope %L', p.tenant), rowbell.publish_command(p)
    from unnest(publications) p join pg_class c on c.oid = p.relation join pg_namespace n on n.oid = c.relnamespace where n.nspname <> p.tenant
  union all
  select * from rowbell.doctor_columns()
  union all
  select distinct 'not captured', t.target,
         case when t.target = p.relation and exists (select from jsonb_object_keys(rowbell.published_parts(p.relation)) k join pg_class c on c.oid = k::oid where c.relkind = 'f')
                then 'it has a foreign table below, and a statement that reaches it fails'
              when t.target = p.relation then 'a trigger is missing, disabled or of an earlier version' else 'written directly, its changes are missed' end,
         rowbell.publish_command(p)
    from unnest(publications) p cross join rowbell.publish_triggers(p.id, p.relation, rowbell.capture_mode(p.capture, p.include), p.lastval) t
   where p.relation is not null and not t.is_there and t.name !~ '^~rowbell($|_begin|_moves|_late)'
     and not (t.name = '~rowbell_truncate_tree' and rowbell.trigger_versions(t.target) @? '$.* ? (@ == "off")')   -- the first partition is new
     and (t.target = p.relation or t.target = any (rowbell.published_bare_parts(p)) or rowbell.trigger_versions(t.target) ->> t.target::oid::text <> 'off')
  union all
  select 'some statements are captured in part', p.relation, m.detail, rowbell.publish_command(p)
    from unnest(publications) p
   cross join lateral (
     select concat_ws('; ',
              case when bool_or(t.name ~ '^~rowbell_(begin|moves)' and t.target = p.relation) then 'a trigger is missing or disabled: a MERGE that moves a row '
                'to another partition may make no event, and a row that one statement changes twice may get wrong versions' end,
              case when bool_or(t.name ~ '^~rowbell_late') then 'a write into a new partition makes no event' end,
              case when bool_or(t.name is not null and t.target <> p.relation) then 'a partition lacks triggers: written directly, it is slower, and a TRUNCATE makes no event' end,
              case when bool_and(t.name is null) then 'a write with session_replication_role = replica makes no event' end)
       from rowbell.publish_triggers(p.id, p.relation, rowbell.capture_mode(p.capture, p.include), p.lastval) t
      where not t.is_there and t.name is distinct from '~rowbell'
     having bool_or(t.name !~ '^~rowbell_(begin|moves|late|truncate_tree)' and t.target = p.relation) is not true) as m (detail)
   where p.relation is not null and m.detail <> '' and rowbell.published_bare_parts(p) = '{}'
  union all
  select 'lastval() is not kept', t.target, 'a trigger is missing, disabled or of an earlier version: lastval() is an error after a write, also for drivers',
         rowbell.publish_command(p)
    from unnest(publications) p cross join rowbell.publish_triggers(p.id, p.relation, rowbell.capture_mode(p.capture, p.include), p.lastval) t
   where p.relation is not null and not t.is_there and t.name = '~rowbell'
     and rowbell.trigger_versions(t.target) ->> t.target::oid::text <> 'off'
  union all
  select 'captured as it was', p.relation,
         'a captured column has another type or has returned, or the table has another name, or a dump was restored, or an upgrade was interrupted', rowbell.publish_command(p)
    from unnest(publications) p
   where p.relation is not null and (p.function_oid is null or not rowbell.capture_is_current(p))
     and not exists (select from rowbell.published_columns(p) c where c.was is distinct from c.now)
     and not exists (select from rowbell.publish_triggers(p.id, p.relation, rowbell.capture_mode(p.capture, p.include), p.lastval) t where t.target = p.relation and not t.is_there and t.name is not null)
  union all
  -- The function remembers how its table was published.
  select 'not published', r.relation::regclass, 'it has the triggers of ' || coalesce(n.name, 'a table') || ', but rowbell.published was not restored',
         -- If the table that the command names exists, this table was detached from it.
         case when n.command is null or n.name <> r.relation::regclass::text and exists (select from pg_class c where c.oid::regclass::text = n.name)
                then format('select rowbell.unpublish(%L)', r.relation::regclass)
              else format('%s(%L', split_part(n.command, '(', 1), r.relation::regclass) || n.options end
    from pg_proc f
   cross join lateral (
     select substring(f.proname, '^capture_([0-9]{1,9})_truncate$')::int as id, c.command, replace(substring(c.command, c.pattern), '''''', '''') as name,
            regexp_replace(c.command, c.pattern, '') as options
       from (select obj_description(f.oid, 'pg_proc') as command, $re$^select rowbell[.]publish(?:_table)?[(] ?E?'((?:[^']|'')+)'$re$ as pattern) c) n
   cross join rowbell.published_carriers(n.id) r
   where f.pronamespace = 'rowbell'::regnamespace and n.id is not null and not exists (select from rowbell.published p where p.id = n.id)),
  covered as materialized (select * from rowbell.published_below_others()),
  tenants as materialized (select * from rowbell.tenant_tables_unpublished())
  -- Publishing the old table of a swap would declare the new one unrelated.
  select f.problem, 'table', f.relation::text, f.detail, rowbell.remedy_of(sql => f.sql, relation => f.relation) from findings f
   where f.sql not in (select rowbell.publish_command(p) from unnest(publications) p cross join rowbell.published_heirs(p)
                        where p.relation is not null)
     and not exists (select from rowbell.citus_tables(array[f.relation::oid]))
     and f.relation not in (select c.relation from covered c)
  union all
  select 'source is not restored', 'type', d.type, 'it was loaded from a dump without data, and makes no events',
         rowbell.remedy_of(sql => concat((select rowbell.source_command(l.type, l.source) || '; '
                                            from rowbell.dumped_sources l where l.type = d.source ->> 'of'),
                                         rowbell.source_command(d.type, d.source)))
    from rowbell.dumped_sources d
  union all
  select 'tenant is not published', 'table', t.relation::text, format('its changes make no events, unlike those of %s', t.model),
         rowbell.remedy_of(sql => t.sql)
    from tenants t where t.relation not in (select f.relation from findings f)
  union all
  select 'new table is not published', 'table', t.relation::text,
         format('it matches %s in rowbell.yaml (name: %L), but its changes make no events', t.entry, t.file),
         rowbell.remedy_of(command => '{apply}')
    from rowbell.pattern_tables_unpublished() t
   where t.relation not in (select f.relation from findings f union all select n.relation from tenants n)
  union all
  select 'parent is published', 'table', c.relation::text, format('it is a part of %s, and only one of them can capture its changes', (c.parent).relation),
         rowbell.remedy_of(sql => format('%s from rowbell.unpublish(%L)', rowbell.publish_command(c.parent), c.relation), deletes => c.id)
    from covered c
  union all
  select * from rowbell.doctor_rare_tables()
  union all
  select 'hypertable is not safe', 'table', p.relation::text, rowbell.hypertable_problem(p),
         rowbell.remedy_of(sql => format('select rowbell.set_published(%L, %L)', p.relation, o.options), relation => p.relation, options => o.options)
    from unnest(publications) p, jsonb_build_object('capture', 'collection') as o (options)
   where exists (select from pg_extension e where e.extname = 'timescaledb') and rowbell.hypertable_problem(p) is not null
  union all
  select 'table is in Citus', 'table', rowbell.published_subject(p), 'Citus keeps its rows in shards',
         rowbell.remedy_of(sql => format('select rowbell.unpublish(%L)', p.relation), deletes => p.id)
    from unnest(publications) p where exists (select from rowbell.citus_tables(array[p.relation::oid]))
  union all
  select 'table is gone', 'table', rowbell.published_subject(p), 'no table matches this publication',
         rowbell.remedy_of(sql => format('delete from rowbell.published where id = %s', p.id), deletes => p.id)
    from unnest(publications) p
   where p.relation is null and not exists (select from rowbell.published_candidates(p)) and not exists (select from rowbell.published_carriers(p.id))
     and not exists (select from rowbell.published_heirs(p));
end $$;

-- Triggers, keys and settings that make writes fail or go unnoticed.
create or replace function rowbell.doctor_writes() returns setof rowbell.finding
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off set plan_cache_mode = force_generic_plan as $$
declare publications constant rowbell.published[] := array(select p from rowbell.published_tables() p);
begin
  return query select 'triggers of a table that is not published', 'table', g.tgrelid::regclass::text,
         'nothing is captured by ' || string_agg(g.tgname, ', ' order by g.tgname),
         rowbell.remedy_of(sql => string_agg(format('drop trigger %I on %s', g.tgname, g.tgrelid::regclass), '; ' order by g.tgname))
    from pg_trigger g join pg_proc f on f.oid = g.tgfoid
   where f.pronamespace = 'rowbell'::regnamespace and starts_with(f.proname, 'capture_') and not g.tgisinternal
     and case when f.proname in ('capture_moves', 'capture_late') and g.tgparentid = 0   -- its argument is a rowbell.version_tag
              then (substring(encode(g.tgargs, 'escape'), '^[0-9]{1,18}')::bigint / 4)::text else split_part(f.proname, '_', 2) end
         in (select p.id::text from rowbell.published p cross join rowbell.published_candidates(p))
     and g.tgrelid not in (select r from rowbell.published p cross join rowbell.published_candidates(p) c
                            cross join rowbell.publish_relations(c.relation) r)
     and g.tgrelid not in (select rowbell.publish_relations(t.relation) from rowbell.tenant_tables_unpublished() t)
   group by g.tgrelid
  union all
  select 'key is not unique', 'table', p.relation::regclass::text, array_to_string(k.columns, ', '),
         rowbell.remedy_of(sql => format('create unique index %son %s (%s)', (select 'concurrently ' from pg_class c where c.oid = p.relation and c.relkind <> 'p'),
                                         p.relation::regclass, (select string_agg(quote_ident(c), ', ') from unnest(k.columns) c)))
    from unnest(publications) p
   cross join lateral (select array_agg(c.now order by c.now) as columns from rowbell.published_columns(p) c
                        where c.was = any (p.key) having bool_and(c.now is not null)) k
   where p.relation is not null and not exists (
     select from pg_index i where i.indrelid = p.relation and i.indisunique and i.indisvalid and i.indpred is null
      and (select array_agg(a.attname order by a.attname) from unnest((i.indkey::int2[])[:i.indnkeyatts - 1]) n
             join pg_attribute a on a.attrelid = i.indrelid and a.attnum = n) = k.columns)
  union all
  select 'key may be NULL', 'table', p.relation::regclass::text, string_agg(a.attname, ', ' order by a.attname),
         rowbell.remedy_of(sql => format('alter table %s %s', p.relation::regclass, string_agg(format('alter %I set not null', a.attname), ', ' order by a.attname)))
    from unnest(publications) p cross join rowbell.published_columns(p) c
    join pg_attribute a on a.attrelid = p.relation and a.attname = c.now and not a.attnotnull
   where c.was = any (p.key) group by p.id, p.relation
  union all
  select 'every row counts as deleted', 'table', p.relation::regclass::text, format('its soft-delete column %I is NOT NULL and not a boolean', p.soft_delete),
         rowbell.remedy_of(sql => format('select rowbell.set_published(%L, %L)', p.relation, o.options), relation => p.relation, options => o.options)
    from unnest(publications) p, jsonb_build_object('soft_delete', null) as o (options) where rowbell.capture_all_gone(p)
  union all
  select 'follows some changes only', null, 'follow_ddl', 'it was switched on by an earlier version', rowbell.remedy_of(sql => 'select rowbell.follow_ddl()')
   where exists (select from pg_event_trigger e where e.evtname = 'rowbell_follow_ddl')
     and not exists (select from pg_event_trigger e where e.evtname = 'rowbell_follow_drop')
  union all
  select 'role writes quietly', null, case when s.setrole = 0 then '(all)' else s.setrole::regrole::text end, 'rowbell.capture = off',
         rowbell.remedy_of(sql => format('alter %s reset rowbell.capture', case when s.setrole = 0 then format('database %I', current_database())
           else format('role %s', s.setrole::regrole) || case when s.setdatabase <> 0 then format(' in database %I', current_database()) else '' end end))
    from pg_db_role_setting s
   where s.setdatabase in (0, (select d.oid from pg_database d where d.datname = current_database()))
     and 'rowbell.capture=off' = any (s.setconfig)
  union all
  select 'prepared transactions may fail', null, 'wake', 'max_prepared_transactions is ' || current_setting('max_prepared_transactions')
         || ' and writers may NOTIFY', rowbell.remedy_of(sql => 'select rowbell.set_wake(''poll'')')
    from rowbell.installation i where i.wake = 'notify' and current_setting('max_prepared_transactions')::int > 0
  union all
  select 'sequence is behind', null, b.sequence::text, format('its next number is %s, and numbers up to %s are in use: inserts fail', b.next, b.highest),
         rowbell.remedy_of(sql => 'select rowbell.raise_sequences()')
    from rowbell.sequences_behind() b;
end $$;
