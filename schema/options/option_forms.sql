-- The options of a subscription in a form that can be compared, and that a file can declare.

-- Returns options in one spelling and without defaults, so that equal subscriptions have equal options. Secrets and
-- run-time state are left out. `options` has the stored kind under the key `kind`.
create or replace function rowbell.subscription_normal(options jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  rules constant jsonb := rowbell.option_rules() -> rowbell.option_kind(options ->> 'kind', options ->> 'url');
begin
  options := options || jsonb_build_object('types', array(
    select distinct pattern collate "C" from unnest(rowbell.call_texts(options, 'types')) pattern order by 1));
  if options -> 'join' <> 'null' then   -- an index with joins never coalesces
    options := options - 'coalesce';
  end if;
  if options ->> 'format' = 'template' and (options -> 'body' <> 'null' or options ->> 'bodies' <> '{}') then
    options := options - 'format';   -- the templates imply it
  end if;
  if jsonb_typeof(options -> 'rate') = 'number' then   -- a rate such as 1/m has no last digit
    options := options || jsonb_build_object('rate', trim_scale(round((options -> 'rate')::numeric, 9)));
  end if;
  return (select jsonb_object_agg(o.key, o.value) from jsonb_each(options) o
           where o.value not in ('null', '{}', coalesce(rules -> o.key -> 'default', 'false'))
             and (rules -> o.key -> 'traits' ?| '{secret,transient,derived}') is not true);
end $$;

-- Returns the options of a stored subscription in that form.
create or replace function rowbell.subscription_declared(subscription rowbell.subscriptions) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.subscription_normal(subscription.settings || jsonb_build_object(
    'kind', subscription.kind, 'types', subscription.types, 'scope', subscription.scope,
    'condition', subscription.condition::text, 'ordered', subscription.ordered, 'coalesce', subscription."coalesce"));
end $$;

-- Returns the keys whose values differ between two sets of options in that form.
create or replace function rowbell.options_differing(before jsonb, after jsonb) returns text[]
language sql immutable
return array(select key from jsonb_object_keys(coalesce(before, '{}') || after) key
              where before -> key is distinct from after -> key order by key collate "C");
