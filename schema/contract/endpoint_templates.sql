-- A new template for customers' endpoints. They share one template, but each customer has chosen its own types, and
-- none has chosen columns. So the same change must suit all of them.

-- Returns the paths below `data` that the templates of a subscription insert.
create or replace function rowbell.template_data_paths(settings jsonb) returns setof text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select p.path[2:]
      from (select settings ->> 'body' where settings ? 'body'
            union select b.value from jsonb_each_text(settings -> 'bodies') b) as t (template)
     cross join unnest(rowbell.template_parts(t.template)) p
     where p.path[1] = 'data';
end $$;

-- Returns the columns that the templates of a subscription name, as in {{data.new.total}}.
create or replace function rowbell.template_columns(settings jsonb) returns text[]
language sql stable
return array(select distinct path[2] from rowbell.template_data_paths(settings) as path
              where path[1] in ('old', 'new') and path[2] is not null);

-- Returns those of these names that stand for a column in the events of a subscription's types.
create or replace function rowbell.columns_carried(target rowbell.subscriptions, names text[]) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(
    select distinct c from rowbell.contract_tables(target) p join unnest(names) c on c = any (rowbell.included_names(p))
     where rowbell.included_column(p, c) is not null and rowbell.subscribed_ops(target, p) <> '{}');
end $$;

-- Makes an endpoint include each column of its new templates, if its types have that column. rowbell.values_check then
-- checks the rights. The trigger's name sorts it before body_of_subscription, which reads the option include.
create or replace function rowbell.endpoint_include_follow() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  named    constant text[] := rowbell.template_columns(new.settings);
  -- Those of the former templates go, so that links need not offer them, unless the body can still depend on them.
  former   constant text[] := array(
    select unnest(rowbell.template_columns(old.settings))
     where not exists (select from rowbell.template_data_paths(new.settings) as path
                        where (path[1] in ('table', 'key', 'op') or path[2] = any (named)) is not true));
  included constant jsonb := (
    select jsonb_agg(c.name order by c.name)
      from (select jsonb_array_elements_text((new.settings -> 'include') - named - former)
            union select unnest(rowbell.columns_carried(new, named))) as c (name));
begin
  new.settings := (new.settings - 'include') || jsonb_strip_nulls(jsonb_build_object('include', included));
  return new;
end $$;
create or replace trigger added_by_templates before update of settings on rowbell.subscriptions
  for each row when (old.customer is not null and new.settings ?| '{body,bodies}'
                     and (new.settings -> 'body' is distinct from old.settings -> 'body'
                          or new.settings -> 'bodies' is distinct from old.settings -> 'bodies'))
  execute function rowbell.endpoint_include_follow();

-- True if each path of an endpoint's templates is in a type that it could get. Other types count only if they list
-- their members: one that may have any member would hide every typing error.
create or replace function rowbell.templates_suit_other_types(endpoint rowbell.subscriptions) returns boolean
language plpgsql set search_path = pg_catalog, pg_temp set client_min_messages = error as $$
declare
  widest rowbell.subscriptions := endpoint;
begin
  widest.id := 0;
  widest.types := '{*}'::text[];
  widest.settings := endpoint.settings || jsonb_build_object('include', rowbell.template_columns(endpoint.settings));
  widest.types := endpoint.types || array(
    select t.type from rowbell.contract_schemas(widest.owner, widest, null) t
     where not exists (select from rowbell.schema_paths(t.schema, '{data}') p where p.is_open));
  perform rowbell.templates_check('rowbell', widest.owner, widest, null);
  return true;
exception when invalid_parameter_value then
  return false;
end $$;

-- Checks the templates of a changed endpoint. A path that only other types have is a warning.
create or replace function rowbell.endpoint_templates_check(endpoint rowbell.subscriptions) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.templates_check('rowbell.set_webhook', endpoint.owner, endpoint, null);
exception when invalid_parameter_value then
  if not rowbell.templates_suit_other_types(endpoint) then
    raise;
  end if;
  raise warning 'rowbell.set_webhook: an endpoint with the types % gets null for the paths that only other types have',
    left(array_to_string(endpoint.types, ', '), 300);
end $$;

-- Checks the templates of a subscription that was just stored, if they, its types or their data have changed.
create or replace function rowbell.templates_check_changed(was rowbell.subscriptions, stored rowbell.subscriptions)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if stored.settings ?| '{body,bodies}'
     and (stored.types is distinct from was.types
          or exists (select from unnest('{body,bodies,include,context,shapes}'::text[]) as key
                      where stored.settings -> key is distinct from was.settings -> key)) then
    perform rowbell.templates_check(
      format('rowbell.%s_%s', case when was.id is null then 'add' else 'set' end, stored.kind), stored.owner, stored,
      null) where was.id is null or was.customer is null;
    perform rowbell.endpoint_templates_check(stored) where was.id is not null and was.customer is not null;
  end if;
end $$;
