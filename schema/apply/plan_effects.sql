-- The lines that a plan shows for a subscription. plan_subscription.sql explains `stored`, `before` and `after`.
-- `passed` has the options that add_KIND or set_KIND gets.

-- Returns a line for each option that changes. It shows no secret, and no value that may be one. `referenced` names the
-- options that come from a variable or a file.
create or replace function rowbell.plan_option_lines(
  action text, before jsonb, after jsonb, passed jsonb, referenced text[])
returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  hidden constant text[] := rowbell.option_keys('hidden') || referenced
                            || array(select key from unnest('{url,oauth_token_url}'::text[]) key
                                      where concat(before ->> key, after ->> key) ~ '[?@]');
begin
  return rowbell.plan_changes(before, after, hidden)
         || array(select format('%s: %s', key, case action when 'change' then 'changed' else 'set' end)
                    from unnest(rowbell.option_keys('secret')) key where passed ->> key is not null);
end $$;

-- Returns a line for each way in which a change gives more events or values away.
create or replace function rowbell.plan_wider_access(before jsonb, after jsonb) returns text[]
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return array(select 'wider access: ' || w.effect from (values
    ('it gets the events of every scope', before ? 'scope' and not after ? 'scope'),
    ('it gets the events of another scope', before -> 'scope' <> after -> 'scope'),
    ('it gets more types', exists (
       select from jsonb_array_elements_text(after -> 'types') wanted
        where not exists (select from jsonb_array_elements_text(before -> 'types') pattern
                           where rowbell.type_matches(pattern, wanted)))),
    ('it gets the values of more columns', not coalesce(before -> 'include', '[]') @> (after -> 'include')),
    ('another role may manage it', before -> 'owner' <> after -> 'owner'),
    ('no condition limits its events', before ? 'condition' and not after ? 'condition'),
    ('its events go to another host', rowbell.url_origin(before ->> 'url') <> rowbell.url_origin(after ->> 'url'))
  ) as w (effect, applies) where w.applies and before is not null);
end $$;

-- Returns what is lost when a subscription is removed.
create or replace function rowbell.plan_dropped_jobs(stored rowbell.subscriptions) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most constant int := 100000;
  jobs constant int := (select count(*) from (
    select from rowbell.job_states j where j.subscription_id = stored.id limit most) few);
begin
  return array_remove(array[
    case when jobs > 0 then format('drops %s undelivered job%s%s', jobs, case when jobs > 1 then 's' end,
                                   case when jobs = most then ' or more' end) end,
    case when stored.settings ->> 'target' = 'postgres' then 'deletes its documents' end], null);
end $$;

-- Returns the side effects of adding a subscription, in place of `stored` if that exists.
create or replace function rowbell.plan_add_effects(stored rowbell.subscriptions, kind text, passed jsonb)
returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return case when stored.id is not null then rowbell.plan_dropped_jobs(stored) end || array_remove(array[
    case when passed ? 'secret' then null
         when rowbell.kind_secret(kind) = 'signing' then
           'it signs with a secret that nobody knows: give one in the file, or run rowbell subscription rotate-secret'
         when rowbell.kind_secret(kind) = 'authorization' and stored.secrets <> '{}' then
           'drops its authorization, which the file does not give' end,
    case when passed ? 'backfill' then 'backfill: it gets all existing rows of its tables' end,
    case when kind = 'index' then 'reads all rows of its tables' end], null);
end $$;

-- Returns the side effects of changing a subscription.
create or replace function rowbell.plan_change_effects(stored rowbell.subscriptions, after jsonb, passed jsonb)
returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if stored.kind <> 'index' then
    return array(select 'the old secret also signs for 24 hours'
                  where passed ? 'secret' and rowbell.kind_secret(stored.kind) = 'signing');
  end if;
  return array_remove(array[
    case when passed ?| rowbell.option_keys('rebuilds') then 'rebuilds the index online: reads all rows of its tables'
         when passed ? 'types' then 'reads all rows of the tables that it gains' end,
    case when not exists (select from rowbell.index_tables(stored.id) p
                           where not rowbell.index_covers(rowbell.call_texts(after, 'types'), p.name)) then null
         when after ->> 'target' = 'postgres' then 'deletes the documents of the tables that it loses'
         else 'the engine keeps the documents of the tables that it loses' end], null);
end $$;
