-- The rules for a subscription (all_problems.sql).

-- Returns the problems in a subscription's patterns, and in the names that its condition uses.
create or replace function rowbell.naming_problems(target rowbell.subscriptions)
returns table (rule text, is_early boolean, detail text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  return query select 'type never arrives', not u.is_slip,
           concat(u.detail, case when u.is_slip then ' If not, declare or publish it first' end)
      from rowbell.unknown_types(target.types || array(
             select key from jsonb_object_keys(target.settings -> 'bodies') as key
              where key not in ('rowbell.test', 'rowbell.backfill.read', 'rowbell.backfill.done', 'rowbell.backfill.*')
                and key <> all (target.types)), target.kind) u;
  if target.scope is not null then
    return query
      select 'type never arrives', false, 'it has a scope, so it never gets '
             || left(string_agg(pattern, ', ' order by pattern), 300)
             || '. Subscribe to all scopes. With a scope, only a worker gets alerts: rowbell.subscription.*'
        from unnest(target.types) as pattern
       where case when pattern ^@ 'rowbell.' then (
               select not bool_or(rowbell.watches(target, t.type)) from rowbell.event_types t
                where t.webhook and rowbell.type_matches(pattern, t.type)) end
      having count(*) > 0;
  end if;
  if target.condition is not null and target.condition_aside is not true then
    return query
      select 'condition cannot match', exists (select from unnest(target.types) as p where p ^@ '*'), text
        from rowbell.condition_name_problem(target) as text where text is not null;
  end if;
end $$;

-- Returns the problems that a migration, or a lost right, can give a subscription. What a change could do to them is
-- guarded where it is stored (values_check, objects_check and scope_kinds.sql).
create or replace function rowbell.access_problems(target rowbell.subscriptions, has_mix boolean)
returns table (rule text, detail text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select 'values are not read', format('type %s: %s', c.type, c.denied) from rowbell.objects_closed(target) c
    union all
    select 'values are not read', rowbell.values_problem(target) where rowbell.values_columns(target) <> '{}'
    union all
    select 'scopes of two kinds', rowbell.scope_mix(rowbell.scoped_tables(target)) where has_mix;
end $$;

-- The key of the format debezium is the subject without its aggregate. Returns the rows that can share such a key in
-- one topic, or NULL if there are none. short_key_is_shared in broker_message.c asks that for each message.
create or replace function rowbell.short_key_sharers(target rowbell.subscriptions) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  topic constant text := coalesce(target.settings ->> 'topic', (rowbell.format_of(target.settings)).topic);
  types constant rowbell.event_types[] := array(
    select t from rowbell.routes r join rowbell.event_types t on t.id = r.type_id where r.subscription_id = target.id);
begin
  return case
    when topic ~ '[{]aggregate[}]' then null
    when topic !~ '[{](table|type)[}]'
         and (select count(distinct regexp_replace(name, '[.][^.]*$', '')) > 1 or bool_or(name ^@ '*')
                from unnest(target.types || array(select t.type from unnest(types) t)) as name)
      then 'other tables'' rows'
    when topic !~ '[{]scope[}]' and target.scope is null
         and exists (select from rowbell.values_tables(target) p where p.tenant is not null)
      then 'other tenants'' rows'
    when exists (select from unnest(types) t where t.published_id is null)   -- their subjects can be of any table
      then 'other aggregates' end;
end $$;

-- Returns the problems of a stored subscription. The portal has checked the names in a customer's endpoint, so doctor,
-- which has no reader, skips these.
create or replace function rowbell.subscription_problems(reader name, target rowbell.subscriptions)
returns table (rule text, severity rowbell.severity, detail text, remedy text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  if target.customer is null or reader is not null then
    return query select n.rule, case when n.is_early then 'early' else 'error' end::rowbell.severity, n.detail, null
                   from rowbell.naming_problems(target) n;
  end if;
  if target.kind = 'index' or target.scope is not null or target.condition is not null then
    return query
      select f.rule, case when f.rule = 'column is not watched' then 'loss'
                          when f.rule = 'table has no scope' and (select bool_and(p ^@ '*') from unnest(target.types) p)
                            then 'early' else 'error' end::rowbell.severity,
             f.detail, case when target.customer is null then f.hint end   -- it can name a column's type
        from rowbell.reader_problems(target, rowbell.reader_tables(target), reader) f order by f.rule, f.detail;
  end if;
  if rowbell.values_columns(target) <> '{}' then
    return query
      select 'column is not included', case when poisons then 'error' else 'warning' end::rowbell.severity,
             'none of its tables includes ' || c,
             case when poisons then 'So its condition poisons its jobs. Add it to the table''s option include' end
        from unnest(rowbell.values_unknown(target)) as c cross join lateral (
          select c = any (target.condition_columns)
                 and exists (select from rowbell.values_tables(target) p where p.include is not null)) as k (poisons)
       where poisons or target.settings ? 'include'
          or not exists (select from rowbell.routes r join rowbell.event_types t on t.id = r.type_id
                          where r.subscription_id = target.id and t.published_id is null);
  end if;
  if target.settings ?| '{body,bodies}' then
    return query select 'template cannot send deletes', 'error'::rowbell.severity,
                        rowbell.template_delete_problems(target), null;
  end if;
  if target.settings @> '{"format": "debezium", "tombstones": true}' and not target.settings ? 'key' then
    return query
      select 'tombstones hit other rows', 'error'::rowbell.severity,
             'the key of the format debezium is only an id, so a tombstone can remove the messages of ' || sharers,
             'Put {aggregate} in the topic, or use the key {aggregate}/{key}'
        from rowbell.short_key_sharers(target) as sharers where sharers is not null;
  end if;
  if target.kind = 'index' and target.settings ? 'joined' then
    return query
      select distinct 'index cannot work', 'error'::rowbell.severity, doubt, null
        from rowbell.published_named(rowbell.join_root(target.settings)) root
       cross join rowbell.join_sources(root, target.settings) j
       cross join rowbell.tenant_doubt(j.source, root.name,
                                       j.node = any (rowbell.join_children(target.settings))) as doubt
       where root.relation is not null and doubt is not null;
  end if;
end $$;

-- Returns what these problems depend on, besides tables, types, the condition and the name of the scope.
create or replace function rowbell.problems_basis(target rowbell.subscriptions) returns text
language sql stable
return row(rowbell.reader_options(target), (target).customer is null, (target).changed_by,
           (target).settings -> 'include', (target).settings -> 'kept_columns', (target).settings -> 'body',
           (target).settings -> 'bodies',
           case when (target).settings -> 'tombstones' = 'true'
                then row((target).settings -> 'format', (target).settings -> 'topic', (target).settings ? 'key')::text
           end)::text;
