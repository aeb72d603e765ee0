-- Says what an erasure does, and what it cannot reach. docs/reference/erasure.md lists the kinds.

-- Returns the places that may still have values of what was erased. `names` is NULL for one that always may.
create or replace function rowbell.erasure_remains(erasure rowbell.erasure)
returns table (kind text, names text[], detail text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  table_name constant text := rowbell.subject_table(erasure.subject);
begin
  return query
    select r.kind, r.names, r.detail from (values
      ('unscoped', erasure.unscoped,
       case when erasure.has_text
            then 'Events without a scope have the text, in one of these values. To erase them, give --all-scopes.'
            else 'Events without a scope keep these values for subscribers. If one is personal, erase by subject or '
                 'by text.' end),
      ('unbuilt', erasure.unbuilt,
       'A builder or an index still needs the values of these rows. If one is personal, erase its subject afterwards.'),
      ('related',
       array(select unnest(erasure.related)
             union
             select n.name || '.' || unnest(rowbell.included_names(rowbell.published_named(n.name)))
               from rowbell.object_types o cross join rowbell.join_nodes(o.settings) n
              where o.source ->> 'from' = table_name and n.name <> table_name order by 1),
       'The events of other subjects have these objects or values, which may be personal. Erase by text too.'),
      ('fields', erasure.keyed,
       'Events of these types have a text only in the name of a field, or inside a longer name or address, so they '
       'stay. If they are the person''s, erase their subjects.'),
      ('copies',
       array(select distinct t.type
               from rowbell.erasure_builders(erasure) k
               join rowbell.built_types() o on o.subscription_id = k.id join rowbell.event_types t on t.id = o.type_id
              where case when erasure.has_text then k.id = any (erasure.holders)
                         else (erasure.phases = '{}' or k.id <> all (erasure.abandoned))
                              and exists (select from rowbell.erasure_copies(k.id, erasure.scope, k.key)) end
              order by 1),
       case when erasure.has_text
            then 'These tracked types have copies of rows that still have the text. Change the rows, and erase again.'
            else 'These tracked types have copies of rows that still exist. Delete the rows, and erase again.' end),
      ('documents',
       array(select s.name from rowbell.subscriptions s
              where s.kind || '' = 'index' and (s.scope <> erasure.scope) is not true
              order by 1),
       'These indexes keep the document of a row until its delete is delivered.'),
      ('timers',
       array(select distinct t.type from rowbell.timers t
              where (erasure.scope is null or t.turn = hashtextextended(erasure.scope, 0) and t.scope = erasure.scope
                     or erasure.has_text and t.scope is null)
                and (erasure.subject is null or t.subject in (erasure.subject, erasure.row_subject))
                and case when erasure.has_text
                         then rowbell.erased_texts_in(jsonb_build_array(t.key, t.subject, t.data, t.context, t.error),
                                                      loosely => true) is not null
                         else true end order by 1),
       'Timers or schedules of these types have data, and will record it. Cancel them: see rowbell timer list.'),
      ('subscriptions',
       array(select s.name from rowbell.subscriptions s
              where s.scope = erasure.scope and erasure.subject is null and not erasure.has_text order by 1),
       'These subscriptions of the scope have URLs and secrets. Remove them.'),
      ('requests', case when not exists (select from rowbell.portal_requests union all select from rowbell.former_urls
                                         union all select from rowbell.removed_endpoints) then '{}'::text[] end,
       'The portal keeps each change of an endpoint, with its URL and description, for a day. Former URLs, and the '
       'customers of removed endpoints, stay until --keep-attempts.'),
      ('answers', case when erasure.has_text and erasure.subject is null then '{}'::text[] end,
       case when erasure.subject is null
            then 'Answers to pruned events stay until --keep-attempts, unless their subscription has this scope.'
            else 'Answers to pruned events stay until --keep-attempts.' end),
      ('addresses', null, 'The type, scope, subject and key of each event stay until --keep-events and --keep-stream.'),
      ('outside', null,
       'Receivers, backups, archived WAL and logs keep their copies. So do the database''s files, until vacuum.'))
      as r (kind, names, detail)
     where r.names is distinct from '{}';
end $$;

-- Returns the subscriptions that miss a subject's last state. For a builder, these are the subscribers of its types.
create or replace function rowbell.erasure_stale(erasure rowbell.erasure) returns text[]
language sql stable
return array(
  select s.name from rowbell.subscriptions s
   where not rowbell.is_internal(s) and s.id in (
           select unnest((erasure).stale)
           union all
           select r.subscription_id from rowbell.built_types() o join rowbell.routes r on r.type_id = o.type_id
            where o.subscription_id = any ((erasure).stale)
              and (r.scope <> rowbell.erasure_tenant(erasure)) is not true)
   order by 1);

-- Returns the words of the command that repeats an erasure.
create or replace function rowbell.erase_command(scope text, subject text, has_text boolean) returns text[]
language sql immutable
return '{event,erase}'::text[]
       || case when scope is not null then array['--scope', scope] when has_text then '{--all-scopes}' end
       || case when subject is not null then array['--subject', subject] end
       || case when has_text then '{--text-file,-}'::text[] end;

-- Returns the result of rowbell.erase_events.
create or replace function rowbell.erasure_report(erasure rowbell.erasure) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
begin
  return jsonb_build_object(
    'events', erasure.events, 'jobs', erasure.jobs, 'running', erasure.running, 'deletes', erasure.deletes,
    'newest', erasure.newest, 'stale', rowbell.erasure_stale(erasure),
    'groups', array(
      select jsonb_build_object('type', t.type, 'scope', g.key::jsonb -> 1, 'events', g.value)
        from jsonb_each(erasure.groups) g left join rowbell.event_types t on t.id = (g.key::jsonb -> 0)::int
       order by g.value desc, t.type, g.key),
    'texts', erasure.text_events,
    'remains', array(select to_jsonb(r) from rowbell.erasure_remains(erasure) r),
    'next_command', case when erasure.subject is not null and not erasure.has_text then rowbell.shell_line(
      jsonb_build_array(rowbell.erase_command(rowbell.erasure_tenant(erasure), null, has_text => true))) end);
end $$;
