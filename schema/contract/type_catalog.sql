-- Which event types there are, for a caller or for a subscription. Throughout this folder, `target` is a subscription,
-- or NULL for any subscription with the default format, numbers and shapes.

-- Returns the caller's subscription of this name, or NULL without a name.
create or replace function rowbell.contract_target(caller name, name text) returns rowbell.subscriptions
language plpgsql strict set search_path = pg_catalog, pg_temp as $$
declare
  target constant rowbell.subscriptions := rowbell.subscription_require(caller, name);
begin
  if rowbell.kind_events(target.kind) = 'rows' then
    raise exception 'rowbell: % is not a webhook, broker or worker: its kind is %', name, target.kind
      using errcode = 'wrong_object_type';
  end if;
  return target;
end $$;

-- Returns the published tables that exist, and can have rows of the subscription's scope.
create or replace function rowbell.contract_tables(target rowbell.subscriptions) returns setof rowbell.published
language sql stable
begin atomic
  select p.* from rowbell.published_tables() p
   where p.relation is not null
     and ((target).scope is null or p.scope is not null or rowbell.scope_of(p.tenant::text) = (target).scope);
end;

-- Returns the types that match a pattern (NULL: all) and that the subscription gets. Without one, they are those that
-- the caller manages or may subscribe to. kind: row, object, declared, alert or backfill.
create or replace function rowbell.contract_types(caller name, target rowbell.subscriptions, patterns text[])
returns table (type text, kind text, table_name text, description text, webhook boolean)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  may_subscribe constant boolean := exists (
    select from unnest('{rowbell.add_webhook,rowbell.add_worker,rowbell.add_broker}'::regproc[]) as adder
     where has_function_privilege(caller, adder::oid, 'execute'));
  may_backfill  constant boolean :=
    case when target.id is null then may_subscribe else exists (select from rowbell.backfill_tables(target)) end;
  may_get_end   constant boolean := may_backfill or exists (select from rowbell.backfill_types(target));
begin
  return query
    select t.type, k.kind, k.table_name, t.description, t.webhook or k.kind = 'backfill'
      from rowbell.event_types t left join rowbell.object_types o on o.type_id = t.id
     cross join lateral (
       select case when t.published_id is not null then 'row'
                   when o.type_id is not null then 'object'
                   when not starts_with(t.type, 'rowbell.') then 'declared'
                   when starts_with(t.type, 'rowbell.backfill.') then 'backfill'
                   when t.webhook then 'alert' end as kind,
              case when t.published_id is not null then regexp_replace(t.type, '[.][^.]*$', '')
                   else o.source ->> 'from' end as table_name) k
     where (k.kind not in ('row', 'object') or k.kind = 'object' and (target.scope is null or o.source ? 'scope')
            or k.table_name in (select p.name from rowbell.contract_tables(target) p))
       and (patterns is null or exists (select from unnest(patterns) p where rowbell.type_matches(p, t.type)))
       and case when t.type = 'rowbell.backfill.done' then may_get_end
                when k.kind = 'backfill' then may_backfill
                when target.id is null then t.webhook and may_subscribe or rowbell.may_manage(caller, t.owner)
                when k.kind = 'alert' and (target.scope is not null or target.own_alerts)   -- alerts have no scope
                  then rowbell.watches(target, t.type)
                else rowbell.route_wanted(target, t) end;
end $$;

-- PUBLIC for record, publish, subscribe, operator.
-- Lists the event types that can be subscribed to, or those that one subscription gets. types: patterns.
create or replace function rowbell.list_types(
  subscription text default null, types text[] default null, ticket text default rowbell.caller_ticket())
returns table (type text, kind text, table_name text, webhook boolean, has_schema boolean, description text)
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller constant name := rowbell.caller_of(ticket);
begin
  return query
    select t.type, t.kind, t.table_name, t.webhook, t.kind <> 'declared' or s.schema is not null, t.description
      from rowbell.contract_types(caller, rowbell.contract_target(caller, subscription), types) t
      left join rowbell.type_schemas s on s.type = t.type
     where t.kind <> 'backfill' or subscription is not null
     order by t.type collate "C";
end $$;
