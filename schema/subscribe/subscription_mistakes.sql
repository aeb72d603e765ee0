-- The mistakes of a subscription (routing/mistakes.sql).
--
-- A mistake is *early* if a later table or type can mend it, as for a type that the next migration declares. An SQL
-- function only warns of it: no event is lost, because none exists before its type. A document or a command refuses it.

-- Returns the mistakes in a subscription's patterns, and in the names that its condition uses. `problem` is doctor's
-- name for the mistake.
create or replace function rowbell.subscription_slips(target rowbell.subscriptions)
returns table (problem text, detail text, is_early boolean)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  return query select 'type never arrives',
           concat(u.detail, case when u.is_slip then ' If not, declare or publish it first' end), not u.is_slip
      from rowbell.unknown_types(target.types || array(
             select key from jsonb_object_keys(target.settings -> 'bodies') as key
              where key not in ('rowbell.test', 'rowbell.backfill.read', 'rowbell.backfill.done', 'rowbell.backfill.*')
                and key <> all (target.types)), target.kind) u;
  return query select 'type never arrives',
           flaw || '. Subscribe to all scopes. With a scope, only a worker gets alerts: rowbell.subscription.*', false
      from rowbell.alerts_flaw(target) as flaw where flaw is not null;
  if target.condition is not null and target.condition_aside is not true then
    return query
      select 'condition cannot match', flaw, exists (select from unnest(target.types) as p where p ^@ '*')
        from rowbell.condition_flaw(target) as flaw where flaw is not null;
  end if;
end $$;

-- Returns all mistakes of a stored subscription. They name a column's type only if the role `reader` may read it, and
-- never for a customer's endpoint.
create or replace function rowbell.subscription_mistakes(subscription_id int, reader name)
returns table (mistake text, is_early boolean)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  target  constant rowbell.subscriptions := (select s from rowbell.subscriptions s where s.id = subscription_id);
  is_wide constant boolean := (select bool_and(p ^@ '*') from unnest(target.types) as p);
begin
  return query select s.detail, s.is_early from rowbell.subscription_slips(target) s;
  if rowbell.flaws_basis(target) is not null then
    return query
      select concat_ws('. ', f.detail, case when target.customer is null then f.hint end),
             f.problem = 'table has no scope' and is_wide
        from rowbell.subscription_flaws(target, rowbell.flaws_tables(target), reader) f order by f.problem, f.detail;
  end if;
  if target.condition_columns <> '{}' then
    return query
      select format('none of its tables includes the column %s, so its condition poisons its jobs. Add it to the '
                    'table''s option include', c), false
        from unnest(rowbell.values_unknown(target)) as c
       where c = any (target.condition_columns)
         and exists (select from rowbell.values_tables(target) p where p.include is not null);
  end if;
  return query select problem, false from rowbell.template_delete_problems(target) as problem;
end $$;

-- Returns what these mistakes depend on, besides tables and types.
create or replace function rowbell.mistakes_basis(target rowbell.subscriptions) returns text
language sql stable
return row(rowbell.flaws_options(target), (target).condition, (target).settings -> 'include',
           (target).settings -> 'body', (target).settings -> 'bodies')::text;

-- Refuses the new mistakes of a subscription that was just stored, and warns of the early ones.
create or replace function rowbell.subscription_mistakes_check(caller name, stored rowbell.subscriptions, known text[])
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  certain text[];
  early   text[];
  mistake text;
begin
  select array_agg(m.mistake) filter (where not m.is_early), array_agg(m.mistake) filter (where m.is_early)
    into certain, early from rowbell.subscription_mistakes(stored.id, caller) m;
  if current_setting('rowbell.applying', true) = 'command' then
    certain := certain || early;
  end if;
  perform rowbell.mistakes_refuse(
    case when rowbell.is_applying() then 'rowbell' else 'rowbell: subscription ' || stored.name end, certain, known);
  for mistake in select rowbell.mistakes_new(early, known) where not rowbell.is_applying() loop
    raise warning 'rowbell: subscription %: %', stored.name, mistake;
  end loop;
end $$;
