-- What a link offers: event types and columns, within one scope. The links of one customer can offer different things,
-- so an endpoint may get more than the link at hand offers. That link then shows and redirects none of the excess.

-- Returns the webhook that would get all that a link offers, except for the columns `omitted`. It is not stored.
create or replace function rowbell.offer_webhook(link rowbell.portal_links, omitted text[] default null)
returns rowbell.subscriptions
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  webhook rowbell.subscriptions := rowbell.subscription_new(null, 'webhook', link.owner);
begin
  webhook.id := 0;
  webhook.types := link.types;
  webhook.scope := link.scope;
  webhook."coalesce" := false;
  webhook.settings := coalesce(link.options -> 'defaults', '{}')
                      || jsonb_build_object('include', to_jsonb(link.columns) - coalesce(omitted, '{}'));
  return webhook;
end $$;

-- True if customers can choose this row of contract_types. An object is offered whole, so the link's owner must be
-- allowed to read all of it.
create or replace function rowbell.offer_lists(link rowbell.portal_links, type text, kind text) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if kind <> 'object' then
    return kind in ('row', 'declared');
  end if;
  return rowbell.document_denied(rowbell.offer_webhook(link), rowbell.type_sources(rowbell.object_type_named(type)))
         is null;
end $$;

-- Returns the types that each pattern of a link matches. A pattern such as order.* can match declared types and also
-- the raw row events of a table. Its author means the declared ones, so only these are choices.
create or replace function rowbell.offer_matches(link rowbell.portal_links)
returns table (pattern text, is_mixed boolean, type text, is_choice boolean)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select offered, bool_or(t.kind = 'row') over matches and bool_or(t.kind <> 'row') over matches, t.type,
           t.kind <> 'row' or bool_and(t.kind = 'row') over matches
      from rowbell.contract_types(link.owner, rowbell.offer_webhook(link), null) t
      join unnest(link.types) as offered on rowbell.type_matches(offered, t.type)
     where rowbell.offer_lists(link, t.type, t.kind)
    window matches as (partition by offered);
end $$;

-- Returns a link with its choices in place of each such pattern. What an endpoint already gets is still shown and sent
-- under the link's own patterns.
create or replace function rowbell.offer_narrowed(link rowbell.portal_links) returns rowbell.portal_links
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if strpos(link.types::text, '*') > 0 then
    link.types := array(
      select coalesce(m.type, o.offered) from unnest(link.types) with ordinality as o (offered, place)
        left join rowbell.offer_matches(link) m on m.pattern = o.offered and m.is_mixed and m.is_choice
       group by 1 order by min(o.place), 1);
  end if;
  return link;
end $$;

-- Returns the types that a customer has sent. A new pattern that matches more than choices is replaced by these.
create or replace function rowbell.types_chosen(link rowbell.portal_links, was rowbell.subscriptions, types text[])
returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(
    with matches as materialized (
      select m.type, bool_or(m.is_choice) as is_choice from rowbell.offer_matches(link) m group by 1)
    select coalesce(c.type, w.wanted) from unnest(types) with ordinality as w (wanted, place)
      left join matches c
        on c.is_choice and rowbell.type_matches(w.wanted, c.type) and (w.wanted = any (was.types)) is not true
           and rowbell.offer_covers(link, w.wanted)
           and exists (select from matches x where not x.is_choice and rowbell.type_matches(w.wanted, x.type))
     group by 1 order by min(w.place), 1);
end $$;

-- Returns the columns on offer for each type, and why the owner may not read one.
create or replace function rowbell.offer_columns(link rowbell.portal_links)
returns table (type text, name text, denied text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  target constant rowbell.subscriptions := rowbell.offer_webhook(link);
begin
  return query
    select t.type, c, rowbell.columns_denied(link.owner, p.relation, array[rowbell.included_column(p, c)::text])
      from rowbell.contract_types(link.owner, target, null) t
      join rowbell.contract_tables(target) p on t.kind = 'row' and p.name = t.table_name
      join unnest(link.columns) as c on c = any (rowbell.included_names(p))
     where rowbell.included_column(p, c) is not null;
end $$;

-- Returns those of these names that stand for a column on offer under another name, as after a rename.
create or replace function rowbell.offer_other_names(link rowbell.portal_links, names text[]) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  offer constant rowbell.subscriptions := rowbell.offer_webhook(link);
begin
  return array(
    select other
      from (select unnest(names) except select unnest(link.columns)) as o (other)
     where (select bool_and(exists (
                     select from unnest(link.columns) as offered
                      where rowbell.included_column(p, offered) = rowbell.included_column(p, other)))
              from rowbell.contract_tables(offer) p
             where other = any (rowbell.included_names(p)) and rowbell.subscribed_ops(offer, p) <> '{}'));
end $$;

-- True for a pattern such as * or billing.*, whose star stands for names of tables too. False for orders.*.
create or replace function rowbell.pattern_spans_tables(pattern text) returns boolean
language sql stable
return strpos(pattern, '*') > 0
       and not exists (select from rowbell.event_types t where regexp_replace(t.type, '[.][^.]+$', '.*') = pattern);

-- True if a link offers this type, or every type that this pattern can ever match.
create or replace function rowbell.offer_covers(link rowbell.portal_links, wanted text) returns boolean
language sql immutable
return exists (select from unnest((link).types) as offered where rowbell.type_matches(offered, wanted));

-- Returns an event if a link may show it, or else no row. A backfill counts as a create and as an update.
create or replace function rowbell.offer_event(link rowbell.portal_links, event_seq bigint)
returns table (id uuid, type text, subject text)
language sql stable
begin atomic
  select rowbell.event_id(e.occurred_at, e.seq), t.type, e.subject
    from rowbell.events e cross join lateral (select y.type from rowbell.event_types y where y.id = e.type_id limit 1) t
   where e.seq = event_seq and rowbell.scope_tenant(e.scope) in ((link).scope, '*')
     and (case
            when t.type = 'rowbell.test' then not e.data ? 'type' or rowbell.offer_covers(link, e.data ->> 'type')
            when t.type ^@ 'rowbell.backfill.'
              then exists (select from unnest('{.create,.update,""}'::text[]) as op   -- "": a tracked type
                            where rowbell.offer_covers(link, (e.data ->> 'table') || op))
            else rowbell.offer_covers(link, t.type) end)
   limit 1;
end;

-- True if a name in an endpoint's condition, as in $.changed[*] == "body", can only mean a member of a tracked object.
-- A pattern might match a table later, so the endpoint must name each of its types.
create or replace function rowbell.offer_names_member(endpoint rowbell.subscriptions, member text) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (endpoint.settings -> 'include' ? member) is not true and not exists (
    select from rowbell.condition_reads(endpoint.condition) r where r.name = member and r.side <> 'changed') and (
    select bool_and(t.id is not null and t.published_id is null)
           and bool_or(rowbell.object_has_changes(o) and member = any (rowbell.object_all_members(o)))
      from unnest(endpoint.types) as wanted left join rowbell.event_types t on t.type = wanted
      left join rowbell.object_types o on o.type_id = t.id) is true;
end $$;

-- Ends the request if an endpoint gets, or filters by, anything that the link does not offer.
create or replace function rowbell.offer_check(link rowbell.portal_links, endpoint rowbell.subscriptions) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.portal_refuse('not_offered', format('The event type %s is not on offer.', to_json(wanted)), 'types')
     from unnest(endpoint.types) as wanted where not rowbell.offer_covers(link, wanted);
  perform rowbell.portal_refuse('not_offered', format('The column %s is not on offer.', to_json(wanted)),
                                case when endpoint.settings -> 'include' ? wanted then 'include' else 'condition' end)
     from unnest(rowbell.values_columns(endpoint)) as wanted
    where wanted <> all (link.columns) and not rowbell.offer_names_member(endpoint, wanted);
end $$;

-- Ends the request if an endpoint still has to send events that the link does not offer: a new URL would get them. If
-- the endpoint's types are on offer, such events are from before a change, so its oldest jobs tell.
create or replace function rowbell.offer_check_backlog(link rowbell.portal_links, endpoint rowbell.subscriptions)
returns void
language plpgsql stable set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off as $$
declare
  most constant int :=
    (select 10000 from unnest(endpoint.types) as wanted having bool_and(rowbell.offer_covers(link, wanted)));
begin
  perform rowbell.portal_refuse('not_offered', 'The endpoint has undelivered events that this link does not offer. '
                                               'Add a new endpoint, or ask our support.')
     from ((select j.event_seq from rowbell.jobs j where j.subscription_id = endpoint.id order by 1 limit most)
           union all
           (select w.event_seq from rowbell.jobs_waiting w
             where w.subscription_id = endpoint.id and w.state <> 'cancelled' order by 1 limit most)) job
    where not exists (select from rowbell.offer_event(link, job.event_seq));
end $$;

-- Ends the request if a change adds a type or a column that no event has. The application would get a warning for
-- that, which a customer cannot see. gone: the columns that the endpoint may go on naming.
create or replace function rowbell.offer_check_known(
  link rowbell.portal_links, was rowbell.subscriptions, wanted rowbell.subscriptions, gone text[])
returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  known text[] := array(select m.type from rowbell.offer_matches(link) m where m.is_choice);
begin
  perform rowbell.portal_refuse('not_offered', format('The event type %s is not on offer.', to_json(added)), 'types')
     from unnest(wanted.types) as added
    where (added = any (was.types)) is not true
      and not exists (select from unnest(known) as type where rowbell.type_matches(added, type));

  link.types := wanted.types;
  known := case when wanted.types @> was.types then rowbell.values_columns(was) else gone end
           || array(select c.name from rowbell.offer_columns(link) c);
  perform rowbell.portal_refuse('invalid', format('None of the chosen event types has the column %s.', to_json(added)),
                                case when wanted.settings -> 'include' ? added then 'include' else 'condition' end)
     from unnest(rowbell.values_columns(wanted)) as added
    where added <> all (known) and not rowbell.offer_names_member(wanted, added);
end $$;

-- Ends the request if a new condition could read more than is on offer, or could never be true.
create or replace function rowbell.offer_check_condition(wanted rowbell.subscriptions) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.portal_refuse('not_offered', 'A condition must name each column, as in $.new.total.', 'condition')
     from rowbell.condition_reads(wanted.condition) r where r.name is null;
  perform rowbell.portal_refuse('invalid', 'A condition must be a comparison, such as $.new.total > 100.', 'condition')
    where coalesce(jsonb_path_query_first('{}', wanted.condition, silent => true), '{}') = '{}';
  perform rowbell.portal_refuse('invalid', coalesce(
            'These events have no ' || u.unknown_member || '. A column is written as in $.new.total.',
            'op is create, update or delete, and never ' || u.unknown_op || '.'), 'condition')
     from rowbell.condition_unknowns(wanted) u;
  -- The hint of a problem has the column's real name and type, so the customer does not get it.
  perform rowbell.portal_refuse('invalid', 'The endpoint would miss events: ' || case f.rule
            when 'condition cannot match' then f.detail || '. See the examples of the event types.'
            when 'column is not watched' then 'the condition waits for a change that makes no event by itself.'
          end, 'condition')
     from rowbell.reader_problems(wanted, array(select p from rowbell.contract_tables(wanted) p)) f;
end $$;

-- Answers list_types. It leaves out a column that the owner may not read, so types are described in groups that lack
-- the same columns. Usually there is one group.
create or replace function rowbell.portal_types(link rowbell.portal_links) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return jsonb_build_object('data', array(
    with offered as (
      select o.type, array_agg(distinct o.name) filter (where o.denied is null) as names,
             array_agg(distinct o.name) filter (where o.denied is not null) as denied
        from rowbell.offer_columns(link) o group by o.type)
    select jsonb_build_object(
             'type', t.type, 'schema', t.schema, 'example', t.example, 'columns', coalesce(c.names, '{}'),
             'body_schema', case when has_own_body then rowbell.body_schema(g.offer, t.type, t.is_row, t.schema) end,
             'body_example', case when has_own_body and (t.example is not null or t.schema = '{}') then (
               rowbell.body_text(g.offer, rowbell.example_event(g.offer, t.type, t.kind, t.is_row, t.example), 1,
                                 is_marked => false)).body end,
             -- The stored description of a table's type has the table's real name.
             'description', case when t.is_row
                                 then format('A record of %s was %sd.', substring(t.type, '^(.*)[.]'),
                                             split_part(t.type, '.', -1))
                                 else nullif(t.description, '') end)
      from (select d.denied, rowbell.offer_webhook(link, d.denied) as offer
              from (select o.denied from offered o union select null) d offset 0) g
     cross join rowbell.contract_schemas(link.owner, g.offer, null) t
     cross join lateral (select link.options -> 'defaults' ?| '{format,body,bodies}'
                                or rowbell.template_of(g.offer, t.type) is not null) as b (has_own_body)
      left join offered c on c.type = t.type
     where rowbell.offer_lists(link, t.type, t.kind) and c.denied is not distinct from g.denied
     order by t.type collate "C"));
end $$;
