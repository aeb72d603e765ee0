-- What the database has, in the form of a document of rowbell.apply (docs/setup/apply.md).

-- Returns true if a subscription is an endpoint that the application added for one of its tenants. A file must not take
-- over such a subscription by accident.
create or replace function rowbell.subscription_is_customers(caller name, target rowbell.subscriptions) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (target).customer is not null
      or ((target).scope is not null or (target).own_alerts) and (target).owner <> caller
         and not rowbell.is_operator((target).owner)
         and not exists (select from rowbell.managed m where m.subscription_id = (target).id);
end $$;

-- INTERNAL for record, publish, subscribe, index, operator.
-- Does the work of rowbell.export.
create or replace function rowbell.export_of(name text, ticket text) returns jsonb
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller constant name := rowbell.caller_of(ticket);
  files  constant text[] := array(select m.file from rowbell.managed m
                                  union
                                  select t.file from rowbell.timers t where t.cron is not null and t.file is not null
                                  union
                                  select o.file from rowbell.object_types o where o.file is not null);
  wanted constant text := coalesce(name, case when cardinality(files) = 1 then files[1] end, 'default');
  result jsonb;
begin
  result := jsonb_build_object(
    'name', wanted,
    'tables', (select coalesce(jsonb_object_agg(p.relation::text,
                                                rowbell.published_options(rowbell.published_written(p))), '{}')
                 from rowbell.published_tables() p
                where p.relation is not null and (rowbell.is_operator(caller) or rowbell.owns(caller, p.relation))
                  and not exists (select from rowbell.managed m where m.published_id = p.id and m.file <> wanted)),
    'types', (select coalesce(jsonb_object_agg(t.type, jsonb_strip_nulls(jsonb_build_object(
                       'description', nullif(t.description, ''), 'webhook', nullif(t.webhook, false)))
                       || rowbell.type_body_options(t.type)
                       || coalesce(rowbell.type_source_options(t.id), '{}')
                       || rowbell.type_schema_options(t.type)), '{}')
                from rowbell.event_types t
               where t.published_id is null and not starts_with(t.type, 'rowbell.')
                 and rowbell.may_manage(caller, t.owner)
                 and not exists (select from rowbell.object_types o where o.type_id = t.id and o.file <> wanted)),
    'schedules', rowbell.export_schedules(caller, wanted),
    'subscriptions', (
      select coalesce(jsonb_object_agg(s.name, rowbell.references_exported(caller, s, m,
             rowbell.subscription_declared(s) || jsonb_strip_nulls(jsonb_build_object(
               'kind', case when s.kind = 'broker' then rowbell.broker_of(s.settings ->> 'url') end,
               'owner', (select r.rolname from pg_roles r
                          where r.rolname = s.owner and s.owner <> caller and not rowbell.is_operator(r.rolname))))
               || case when s.settings -> 'headers' <> '{}'
                       then jsonb_build_object('headers', (select jsonb_object_agg(h, null::text)
                                                             from jsonb_object_keys(s.settings -> 'headers') h))
                       else '{}' end)), '{}')
        from rowbell.subscriptions s left join rowbell.managed m on m.subscription_id = s.id
       where not rowbell.is_internal(s) and rowbell.may_manage(caller, s.owner) and coalesce(m.file, wanted) = wanted
         and s.name <> :DEV_INBOX and s.left_at is null and not rowbell.subscription_is_customers(caller, s)));
  perform rowbell.export_warn(caller, result);
  return result;
end $$;

-- PUBLIC for record, publish, subscribe, index, operator.
-- Returns what the caller may manage, as a document for which rowbell.plan is empty. It leaves out secrets, the values
-- of headers, customers' endpoints, and what files other than `name` manage, and warns of each omission. The default
-- is the only file, or else `default`.
create or replace function rowbell.export(name text default null) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.export_of(name, rowbell.caller_ticket());
end $$;
