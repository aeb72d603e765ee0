-- Which subscriptions want a type. Kept by triggers, so that the relay matches a batch by an index however many
-- subscriptions there are.

-- INTERNAL for relay.
-- Returns the subscriptions that get events of this type and scope. A subscription matches the first part of a scope of
-- several columns. The planner inlines it, and each `order by` keeps it from the primary key
-- (docs/internals/decisions/0006-plans.md).
create or replace function rowbell.routes_matching(event_type int, event_scope text) returns table (subscription_id int)
language sql stable
begin atomic
  (select r.subscription_id from rowbell.routes r where r.type_id = event_type and r.scope is null order by r.scope)
  union all   -- with OR, the scan would read the routes of all tenants
  (select r.subscription_id from rowbell.routes r
    where r.type_id = event_type
      and r.scope between split_part(event_scope, chr(31), 1) and split_part(event_scope, chr(31), 1)
    order by r.scope)
  union all
  select r.subscription_id from rowbell.routes r
   where r.type_id = event_type and r.scope is not null and event_scope = '*';
end;

-- INTERNAL for operator.
-- True if two patterns differ in one part only, and that is spelt almost alike, as in order.paid and order.payed.
-- A singular and its plural do not count, because the types order.* are usually made of the table orders.
create or replace function rowbell.patterns_are_near(one text, other text) returns boolean
language sql immutable
return (select count(*) = 1 and min(coalesce(rowbell.text_similarity(p.a, p.b), 0)) > 0.5
               and not bool_or(p.place = 1 and (p.a || 's' = p.b or p.b || 's' = p.a or p.a || 'es' = p.b
                                                or regexp_replace(p.a, 'y$', 'ies') = p.b))
          from unnest(string_to_array(one, '.'), string_to_array(other, '.')) with ordinality as p (a, b, place)
         where p.a is distinct from p.b);

-- INTERNAL for operator.
-- Returns the patterns that match no known type, with similar patterns in `detail`. kind is that of the subscription,
-- or NULL for an operator's search; only that suggests private types.
--   is_slip  it is a known type in another spelling. Other types may be published or declared later.
create or replace function rowbell.unknown_types(patterns text[], kind text)
returns table (detail text, is_slip boolean)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
declare
  most    constant int := 5;   -- each is compared with all types
  pattern text;
  near    text;
  meant   text;
begin
  for pattern in
      select p from unnest(patterns) as p
       where p <> '*' and not exists (
               select from rowbell.event_types t
                where rowbell.type_matches(p, t.type)
                  and case rowbell.kind_events(kind) when 'exported' then t.webhook
                                                     when 'rows' then t.published_id is not null else true end)
       limit most loop
    -- SQL's own words, and those of other tools, for what our types call create, update and delete.
    meant := regexp_replace(pattern, '[.:_](insert(ed)?|created?|add(ed)?|new)$', '.create', 'i');
    meant := regexp_replace(meant, '[.:_](updated?|changed?|edit(ed)?|modif(y|ied))$', '.update', 'i');
    meant := regexp_replace(meant, '[.:_](deleted?|removed?|destroy(ed)?)$', '.delete', 'i');
    is_slip := meant <> pattern and exists (select from rowbell.event_types t
                                             where rowbell.type_matches(meant, t.type) and (kind is null or t.webhook));
    near := meant;
    if not is_slip then
      select string_agg(b.candidate, ' or ' order by b.score desc, b.candidate),
             bool_or(rowbell.patterns_are_near(concat(meant, case when meant !~ '[.]' then '.*' end), b.candidate)
                     or lower(b.candidate) in (lower(meant), lower(meant) || '.*') and b.candidate <> pattern) is true
        into near, is_slip
        from (select c.candidate, rowbell.text_similarity(btrim(meant, '.*'), btrim(c.candidate, '.*')) as score
                from (select distinct case when starts_with(pattern, '*.') then regexp_replace(t.type, '^.*[.]', '*.')
                                           when pattern ~ '^[^.]*$|[*]$' then regexp_replace(t.type, '[.][^.]*$', '.*')
                                           else t.type end as candidate
                        from rowbell.event_types t where kind is null or t.webhook) as c
               order by score desc, c.candidate limit 3) as b
       where b.score >= 0.5;
    end if;
    detail := format('no known event type matches %L: %s', pattern, coalesce(
      'did you mean ' || near || '?', 'publish its table or declare the type'
      || case rowbell.kind_events(kind) when 'exported' then ', with webhooks allowed' else '' end));
    return next;
  end loop;
end $$;

-- INTERNAL for operator.
-- Warns of these patterns.
create or replace function rowbell.warn_unknown_types(patterns text[], kind text) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  detail text;
begin
  for detail in select u.detail from rowbell.unknown_types(patterns, kind) u loop
    raise warning '%', detail;
  end loop;
end $$;

-- A type that may not leave by webhook is private. A worker gets it only if an operator (chosen_by is NULL) or a member of the type's
-- owner chose the worker's types and scope.
create or replace function rowbell.worker_may_get(chosen_by name, t rowbell.event_types) returns boolean
language sql stable
return t.webhook or chosen_by is null or rowbell.acts_as(chosen_by, t.owner);

-- Whether a subscription may get a type that it asks for.
create or replace function rowbell.route_allowed(s rowbell.subscriptions, t rowbell.event_types) returns boolean
language sql stable
return case rowbell.kind_events(s.kind)
         when 'exported' then t.webhook
         when 'granted' then rowbell.worker_may_get(s.chosen_by, t)
         when 'rows' then t.published_id is not null
       end
       and (rowbell.kind_lane(s.kind) <> 'index' or t.published_id <> 0)   -- see shared_names.sql
       and s.own_alerts is not true;   -- rowbell.announce makes its jobs

-- Whether a subscription is a worker that gets this type for its owner's subscriptions only: for those of its scope, or
-- with own_alerts for all of them.
create or replace function rowbell.watches(s rowbell.subscriptions, type text) returns boolean
language sql stable
return s.kind = 'worker' and (s.scope is not null or s.own_alerts is true) and type ^@ 'rowbell.subscription.'
       and exists (select from unnest(s.types) as pattern where rowbell.type_matches(pattern, type));

-- The triggers below spell this out, because a call for each type and subscription would cost most of their time.
create or replace function rowbell.route_wanted(s rowbell.subscriptions, t rowbell.event_types) returns boolean
language sql stable
return rowbell.route_allowed(s, t) and exists (select from unnest(s.types) as pattern where rowbell.type_matches(pattern, t.type));

-- False while the stream is off (housekeeping/stream_switch.sql). The switch locks the row FOR UPDATE. So a transaction
-- whose snapshot is older than the switch fails here, instead of leaving a table without its routes.
create or replace function rowbell.stream_has_routes() returns boolean
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return (select t.state <> 'off' from rowbell.streams t for key share) is true;
end $$;

-- A subscription and a type that are created concurrently would not see each other. So creating a type takes this lock exclusively, and
-- creating a subscription takes it shared. Subscriptions never wait for each other.
create or replace function rowbell.routes_of_subscription() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  retired int[];
begin
  perform pg_advisory_xact_lock_shared(:LOCK_PUBLICATION, 0);
  retired := rowbell.routes_retired(new);
  delete from rowbell.routes r where r.subscription_id = new.id;
  if new.kind = 'sse' and not rowbell.stream_has_routes() then
    return null;
  end if;
  insert into rowbell.routes (type_id, subscription_id, scope, joined)
    select t.id, new.id, new.scope, new.kind in ('builder', 'tracker')
      from unnest(new.types) p join rowbell.event_types t on rowbell.type_matches(p, t.type)
     where rowbell.route_allowed(new, t)
    union select unnest(retired), new.id, new.scope, false;
  if new.settings ? 'joined' then
    perform rowbell.join_routes(new);
  end if;
  return null;
end $$;

create or replace function rowbell.routes_of_type() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  is_streamed boolean;
  scoped      rowbell.published;
  clashes     jsonb[];
begin
  perform pg_advisory_xact_lock(:LOCK_PUBLICATION, 0) where not rowbell.is_rehearsal();
  if new.webhook and not old.webhook and new.published_id is null then   -- links offer it already, so none is known
    scoped := rowbell.published_named((select rowbell.object_scope_table(o) from rowbell.object_types o
                                        where o.type_id = new.id));
    clashes := array(select c from unnest(rowbell.scope_clashes(scoped)) as c where c ->> 'id' is not null);
  end if;
  is_streamed := new.published_id is not null and rowbell.stream_has_routes();
  delete from rowbell.routes r where r.type_id = new.id;
  insert into rowbell.routes (type_id, subscription_id, scope, joined)
    select new.id, s.id, s.scope, s.kind in ('builder', 'tracker') from rowbell.subscriptions s
     where exists (select from unnest(s.types) p where rowbell.type_matches(p, new.type)) and rowbell.route_allowed(s, new)
       and (s.kind <> 'sse' or is_streamed);
  perform rowbell.join_routes(s) from rowbell.subscriptions s where new.published_id <> 0 and s.kind = 'index' and s.settings ? 'joined';
  perform rowbell.scope_clashes_check(new.owner, scoped, clashes) where clashes is not null;
  return null;
end $$;

create or replace trigger routes_of_subscription after insert or update of types, scope, kind on rowbell.subscriptions
  for each row execute function rowbell.routes_of_subscription();
create or replace trigger routes_of_type after insert or update of type, webhook, published_id on rowbell.event_types
  for each row execute function rowbell.routes_of_type();
