-- Development tools reset a database by emptying the application's schema, and run all migrations again. Rowbell's
-- schema stays, so those migrations add subscriptions that exist. Each worker and index may then be added once more.
-- Webhooks and brokers may not: a second secret would break a receiver, if this was no reset after all.

-- Notes the workers and indexes as left over, if tables were published and all of them are gone.
create or replace function rowbell.reset_note() returns void
language plpgsql set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  -- Migrations publish the tables in the order of their ids, so this search soon ends at the first one.
  if exists (select from rowbell.published)
     and (select t.id from rowbell.published_tables() t where t.relation is not null order by t.id limit 1) is null then
    insert into rowbell.left_over (subscription_id)
      select s.id from rowbell.subscriptions s where s.kind in ('worker', 'index')
      on conflict do nothing;
  end if;
end $$;

-- Returns the id of the subscription that a call of add_KIND replaces, or NULL unless a reset has left it over.
create or replace function rowbell.reset_take(caller name, kind text, name text) returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  was constant rowbell.subscriptions := rowbell.subscription_find(caller, name);
begin
  if (was.kind, was.owner) is distinct from (kind, caller) then   -- another role's worker would get a new scope
    return null;
  end if;
  perform rowbell.reset_note();
  delete from rowbell.left_over o where o.subscription_id = was.id;
  if not found then
    return null;
  end if;
  if kind = 'worker' then   -- the backfill of a dropped table would stand in the way of a new one
    delete from rowbell.backfills b where b.subscription_id = was.id;
    delete from rowbell.index_walks w where w.subscription_id = was.id;
  end if;
  raise warning 'rowbell.add_%: % is left over from before all published tables were dropped. '
                'It gets these options, and keeps its jobs', kind, quote_literal(name);
  return was.id;
end $$;

-- Turns the options of add_KIND into changes that also restore the default of every other option.
create or replace function rowbell.reset_changes(kind text, options jsonb) returns jsonb
language sql stable
return (select jsonb_object_agg(o.key, null) from jsonb_each(rowbell.option_rules() -> kind) o
         where not o.value -> 'traits' ?| '{derived,set_only,add_only}'::text[] and o.key <> 'all_scopes')
       || (options - '{seals,backfill,all_scopes}'::text[])
       || case when options -> 'all_scopes' = 'true' then '{"all_scopes": true}'::jsonb else '{}' end;
