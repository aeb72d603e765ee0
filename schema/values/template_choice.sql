-- Which template a subscription has for a type (docs/delivery/templates.md). body_templates.sql parses and renders it.
--
-- A webhook has no copy of a type's body: each claim looks it up. Its `format` says what it sends where it has no
-- template of its own. Without a format, that is the body of the type, or else the usual one.

-- Returns the key of the option `bodies` that applies to a type, or NULL: the type itself, or the longest pattern such
-- as orders.*, or the longest such as *.delete, or *.
create or replace function rowbell.template_key(bodies jsonb, type text) returns text
language plpgsql immutable strict set search_path = pg_catalog, pg_temp as $$
begin
  if bodies ? type then
    return type;
  end if;
  return (select pattern from jsonb_object_keys(bodies) as pattern where rowbell.type_matches(pattern, type)
           order by starts_with(pattern, '*'), length(pattern) desc limit 1);
end $$;

-- True if the settings have a template of their own.
create or replace function rowbell.has_own_template(settings jsonb) returns boolean
language sql immutable
return settings ?| '{body,bodies}' is true;

-- Returns the template that the settings have for a type, or NULL. A backfill's row is like a create of its table. Its
-- end is no event that the template of all types was written for, and would pass for one.
create or replace function rowbell.template_own(settings jsonb, type text, table_name text default null) returns text
language sql immutable
return coalesce(
  settings -> 'bodies' ->> rowbell.template_key(settings -> 'bodies', type),
  case when type = 'rowbell.backfill.read'
       then settings -> 'bodies' ->> rowbell.template_key(settings -> 'bodies', table_name || '.create') end,
  case when type <> 'rowbell.backfill.done' then settings ->> 'body' end);

-- True if a subscription sends the bodies of types that apply to it, where it has no template of its own.
create or replace function rowbell.follows_types(target rowbell.subscriptions) returns boolean
language sql immutable
return ((target).kind in ('webhook', 'pull') and (target).settings -> 'format' is null
        and (target).settings -> 'scope_in_body' is distinct from 'true') is true;

-- Returns the types that have a body, with the roles whose webhooks send it. The planner inlines it.
create or replace function rowbell.types_with_body()
returns table (type text, owner name, body text, roles name[], changed_at timestamptz)
language sql stable
begin atomic
  select b.type, t.owner, b.body, b.roles || t.owner, b.changed_at from rowbell.type_bodies b
   cross join lateral (select y.owner from rowbell.event_types y where y.type = b.type offset 0) t   -- most have none
   where b.body is not null;
end;

-- INTERNAL for dispatcher.
-- Returns the ids of the types that have a body, or none if none of these subscriptions follows types. A claim lets
-- rowbell.claim_values make the bodies of their events.
create or replace function rowbell.body_types(subscription_ids int[]) returns int[]
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $$
begin
  return array(select (select t.id from rowbell.event_types t where t.type = b.type) from rowbell.type_bodies b
                where b.body is not null
                  and exists (select from rowbell.subscriptions s
                               where s.id = any (subscription_ids) and rowbell.follows_types(s)));
end $$;

-- Returns the `body` of a type with its `roles` and `changed_at`, or {} if it has no body.
create or replace function rowbell.type_body_owned(type_name text) returns jsonb
language plpgsql stable as $$
begin
  return coalesce((select jsonb_build_object('body', t.body, 'roles', t.roles, 'changed_at', t.changed_at)
                     from rowbell.types_with_body() t where t.type = type_name), '{}');
end $$;

-- Returns that body if it applies to a role's webhooks.
create or replace function rowbell.body_for_role(of_type jsonb, role name) returns text
language plpgsql stable as $$
begin
  return case when of_type -> 'roles' ? role::text then of_type ->> 'body' end;
end $$;

-- Returns the template of a type, or NULL if the type has the usual body. A caller that asks for many subscriptions
-- passes the result of type_body_owned as `of_type`.
create or replace function rowbell.template_of(
  target rowbell.subscriptions, type text, table_name text default null, of_type jsonb default null)
returns text
language sql stable
return coalesce(
  rowbell.template_own((target).settings, type, table_name),
  case when rowbell.follows_types(target)
       then rowbell.body_for_role(coalesce(of_type, rowbell.type_body_owned(type)), (target).owner) end);

-- True if no template of these settings can read data.old or data.changed, or all of the data. Printing these is a
-- large part of an update's cost. It only searches the texts, and is false when in doubt.
create or replace function rowbell.templates_skip_old(settings jsonb) returns boolean
language sql immutable
return ((settings ->> 'body') || coalesce(settings ->> 'bodies', '')) collate "C"
       not like all (array['%.old%', '%.changed%', '%data[%', '%data}%', '%data %', '%data|%', E'%\\\\u%']);
