-- The plan of `rowbell tenant move`: the source describes what it has, and the target says what stands in the way.
-- subscription_receive rehearses each subscription. `tenant` is a scope as its user names it.

-- Returns the facts about a scope that tenant_review needs.
create or replace function rowbell.tenant_survey(tenant text) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  stored    constant text := rowbell.scope_named(tenant);
  departure constant rowbell.tenant_departures := (select d from rowbell.tenant_departures d where d.scope = stored);
begin
  return (
    with own as materialized (
      select s.id, s.name, s.seal_id, s.owner, s.customer from rowbell.subscriptions s where s.scope = stored),
    timers as materialized (
      select t.owner, t.type, t.zone, t.file, count(*) as count, max(octet_length(t.data::text)) as bytes
        from rowbell.tenant_timers(stored) t group by t.owner, t.type, t.zone, t.file)
    select jsonb_build_object(
      'source', rowbell.source(), 'version', (select max(m.version) from rowbell.migrations m),
      'move', departure.move, 'target', departure.target,
      'is_unfinished', departure.move is not null and departure.finished_xact is null,
      'has_old_copies', exists (select from rowbell.tenant_old_copies(departure)),
      'arrives_from', (select min(a.source) from rowbell.tenant_arrivals a
                        where a.scope = stored and a.batch is not null),
      'seal_ids', array(select o.seal_id from own o),
      'has_news', exists (select from timers)
                  or exists (select from own o where (o.seal_id = any (departure.carried)) is not true),
      'backfills', array(select o.name from own o join rowbell.backfills b on b.subscription_id = o.id),
      'has_trackers', exists (select from rowbell.trackers),
      'timer_groups', array(select to_jsonb(t) from timers t),
      'timers', (select coalesce(sum(t.count), 0) from timers t where t.zone is null),
      'schedules', (select coalesce(sum(t.count), 0) from timers t where t.zone is not null),
      'unscoped', array(select s.name from rowbell.subscriptions s
                         where s.scope is null and not rowbell.is_internal(s)),
      'divided', array(select distinct s.customer from rowbell.subscriptions s
                        where (s.customer, s.owner) in (select o.customer, o.owner from own o) and s.scope <> stored),
      'links', (select count(*) from rowbell.portal_links l where l.scope = stored and l.expires_at > now())));
end $$;

-- Returns why timers of this owner, type and zone, with data of this size, could not fire here, or NULL.
create or replace function rowbell.tenant_timer_problem(owner name, type text, zone text, bytes int) returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  hint text;
begin
  perform rowbell.refuse('rowbell', format('there is no role %I: create it there, or name another owner here with '
                                           'rowbell.reassign_owned', owner))
    where to_regrole(quote_ident(owner)) is null;
  perform rowbell.timer_check('rowbell', owner, type, null, '{}');
  perform rowbell.cron_zone(zone) where zone is not null;
  perform rowbell.refuse('rowbell', format('one has %s bytes of data: raise rowbell.installation.event_bytes', bytes))
     from rowbell.installation i where bytes > i.event_bytes;
  return null;
exception when invalid_parameter_value or undefined_object or insufficient_privilege then
  get stacked diagnostics hint = pg_exception_hint;
  return concat_ws(': ', 'timers could not fire in the target', regexp_replace(sqlerrm, '^rowbell: ', ''),
                   nullif(hint, ''));
end $$;

-- Returns the problems and the warnings of a move to this installation. `key_ids` name the keys that were given for it.
create or replace function rowbell.tenant_review(tenant text, survey jsonb, key_ids text[])
returns table (is_problem boolean, note text)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  stored    constant text := rowbell.scope_named(tenant);
  version   constant int := (select max(m.version) from rowbell.migrations m);
  departure constant rowbell.tenant_departures := (select d from rowbell.tenant_departures d where d.scope = stored);
  is_repeat constant boolean := exists (select from rowbell.tenant_arrivals a where a.move = (survey ->> 'move')::uuid);
  key_is_running constant boolean := rowbell.key_is_running(key_ids[1]);
begin
  perform rowbell.refuse('rowbell', case
    when survey ->> 'source' = rowbell.source() then
      'the target is this database, or a copy with the same source. In a copy, run as the schema''s owner: '
      'update rowbell.installation set id = default'
    when (survey -> 'version')::int <> version then
      format('the schema has the version %s here and %s in the target: run rowbell migrate in the older one',
             survey -> 'version', version) end);
  return query
    with problems (note) as (
      select format('the scope has moved to the installation %s: repeat that move until it leaves nothing here',
                    survey ->> 'target')
       where survey ->> 'target' <> rowbell.source()
         and 'true' in (survey -> 'is_unfinished', survey -> 'has_old_copies')
      union all
      select 'an earlier move of the scope, from the installation ' || f.source || ', is unfinished: repeat it first'
        from (select survey ->> 'arrives_from'
              union select rowbell.source() where departure.move is not null and departure.finished_xact is null
              union select a.source from rowbell.tenant_arrivals a
                     where a.scope = stored and a.batch is not null and a.source <> survey ->> 'source') f (source)
      union all
      select format('the scope has left the target for the installation %s: cancel or remove what was added here since '
                    'its move', departure.target)
       where is_repeat and departure.move is not null and survey -> 'has_news' = 'true'
      union all
      select format('the target still has the old copy of %s, which is gone here and would get events again: '
                    'remove it there', s.name)
        from rowbell.tenant_old_copies(departure) s where not is_repeat and not survey -> 'seal_ids' ? s.seal_id::text
      union all
      -- Its receiver would delete the rows that it has not got.
      select format('a backfill of %s is under way: wait for it, or cancel it and start it in the target', name)
        from jsonb_array_elements_text(survey -> 'backfills') name
      union all
      select format('the target''s secrets are sealed under the key %s, which ROWBELL_TARGET_SECRET_KEY lacks', needed)
        from rowbell.key_needed(key_ids) as needed where key_ids <> '{}' and needed is not null
      union all
      select 'the target''s dispatchers lack the first key of ROWBELL_TARGET_SECRET_KEY' where not key_is_running
      union all
      select distinct rowbell.tenant_timer_problem(g.owner, g.type, g.zone, g.bytes)
        from jsonb_to_recordset(survey -> 'timer_groups') as g (owner name, type text, zone text, bytes int)),
    warnings (note) as (
      select 'the scope has no subscription and no timer here: check its spelling'
       where survey -> 'seal_ids' = '[]' and survey -> 'timer_groups' = '[]' and not is_repeat
      union all
      select format('%s was removed here after it had moved: remove it in the target too', s.name)
        from rowbell.tenant_arrivals a cross join jsonb_object_keys(a.received) as r (seal_id)
        join rowbell.subscriptions s on s.seal_id = r.seal_id::uuid
       where a.move = (survey ->> 'move')::uuid and survey -> 'is_unfinished' = 'true'
         and not survey -> 'seal_ids' ? r.seal_id
      union all
      select 'nothing in the target shows that ROWBELL_TARGET_SECRET_KEY is its key: keep the key until the '
             'subscriptions deliver there'
       where key_ids <> '{}' and rowbell.key_in_use(null) is null and key_is_running is null
      union all
      select 'tracked types must be idle before the rows move, and must have copied them in the target before the '
             'scope writes there: see docs/reference/tracking.md#moving-a-tenant'
       where survey -> 'has_trackers' = 'true' and not is_repeat
      union all
      select 'undelivered events are sent from here, and may arrive after newer ones from the target'
      union all
      select 'the subscriptions of all scopes stay here, and the target lacks '
             || string_agg(u.name, ', ' order by u.name)
        from jsonb_array_elements_text(survey -> 'unscoped') as u (name)
       where not exists (select from rowbell.subscriptions s where s.name = u.name and s.scope is null)
      union all
      select format('the customer %L also has endpoints in other scopes, which stay here', customer)
        from jsonb_array_elements_text(survey -> 'divided') customer
      union all
      select distinct format('the rowbell.yaml %s manages schedules of the scope: move their entries to the '
                             'target''s, or they will fire in both', g -> 'file')
        from jsonb_array_elements(survey -> 'timer_groups') g where g ->> 'file' is not null
      union all
      select 'the scope''s links to the portal are revoked: make new ones in the target' where survey -> 'links' <> '0')
    select true, p.note from problems p where p.note is not null
    union all
    select false, w.note from warnings w where w.note is not null;
end $$;
