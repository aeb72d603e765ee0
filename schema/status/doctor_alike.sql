-- The checks of rowbell.doctor that compare a subscription with its tables. Each takes about a millisecond, and
-- thousands of customers' endpoints differ only in their tenant and in the numbers of their condition. So one
-- subscription of each such group is examined for all.

-- Returns the groups of subscriptions that these checks cannot tell apart. The tenant matters only if it has tables of
-- its own.
create or replace function rowbell.subscriptions_alike() returns table (sample rowbell.subscriptions, ids int[])
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select (select s from rowbell.subscriptions s where s.id = g.ids[1]), g.ids
    from (select array_agg(s.id) as ids from rowbell.subscriptions s
           where s.settings ? 'include' or rowbell.flaws_basis(s) is not null
              or s.id in (select r.subscription_id from rowbell.object_types o join rowbell.routes r using (type_id))
           group by rowbell.flaws_options(s) collate "C", s.settings -> 'include', s.changed_by,
                    rowbell.condition_outline(s.condition),
                    case when s.scope in (select rowbell.scope_of(p.tenant::text) from rowbell.published p)
                         then s.scope end) g;
end;

-- Returns the findings about the row values and objects of one subscription.
create or replace function rowbell.values_findings(target rowbell.subscriptions)
returns table (problem text, detail text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  return query
  select 'values are not read', format('type %s: %s', c.type, c.denied) from rowbell.objects_closed(target) c;
  if rowbell.values_columns(target) = '{}' then
    return;
  end if;
  return query
  select 'values are not read', p from rowbell.values_problem(target) as p where p is not null;
  return query
  select 'column is not included', 'none of its tables includes ' || array_to_string(u.columns, ', ')
    from rowbell.values_unknown(target) as u (columns)
   where u.columns <> '{}'
     and (target.settings ? 'include'
          or not exists (select from rowbell.routes r join rowbell.event_types t on t.id = r.type_id
                          where r.subscription_id = target.id and t.published_id is null));
end $$;

-- Returns the flaws of a group of subscriptions. The detail of a flawed comparison quotes its number, so then each
-- distinct condition is examined.
create or replace function rowbell.group_flaws(sample rowbell.subscriptions, members int[])
returns table (problem text, detail text, ids int[])
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
declare
  tables constant rowbell.published[] := rowbell.flaws_tables(sample);
begin
  return query
  with flaws as materialized (select f.problem, f.detail from rowbell.subscription_flaws(sample, tables) f),
  conditions as materialized (
    select array_agg(s.id) as ids from rowbell.subscriptions s
     where s.id = any (members) and exists (select from flaws f where f.problem = 'condition cannot match')
     group by s.condition::text)
  select f.problem, f.detail, members from flaws f where f.problem <> 'condition cannot match'
  union all
  select f.problem, f.detail, c.ids
    from conditions c
   cross join rowbell.subscription_flaws((select s from rowbell.subscriptions s where s.id = c.ids[1]), tables) f
   where f.problem = 'condition cannot match';
end $$;

-- Returns the flaws of all subscriptions, the findings about their row values, and the mixed scopes of subscriptions
-- and links. Most databases have only one kind of scope, and then none of these is examined for a mix.
create or replace function rowbell.doctor_flaws() returns setof rowbell.finding
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  has_mix constant boolean := rowbell.scope_mix(array(select p from rowbell.published p)) is not null;
begin
  return query
  select 'scopes of two kinds', 'portal links for', array_to_string(l.types, ','), mix,
         rowbell.remedy_of(command => '{table, list}')
    from (select distinct k.types from rowbell.portal_links k where has_mix and k.expires_at > now()) l
   cross join rowbell.scope_mix(rowbell.link_scoped_tables(l.types)) as mix where mix is not null
  union all
  select 'scopes of two kinds', 'stream', null, rowbell.scope_mix(array(select p from rowbell.published p)),
         rowbell.remedy_of(command => '{table, list}')
    from rowbell.streams t where has_mix and (t.state <> 'off' or exists (select from rowbell.stream_gateways()));
  return query   -- the portal has checked those of customers
  select f.problem, 'subscription', s.name, f.detail,
         rowbell.remedy_of(command => array['subscription', 'show', s.name])
    from (select array_agg(k.id) as ids, is_whole
            from rowbell.subscriptions k left join rowbell.managed m on m.subscription_id = k.id
           cross join lateral (select m.file is not null and not exists (
                                 select from rowbell.file_patterns p where p.file = m.file)) as w (is_whole)
           where k.customer is null and not rowbell.is_internal(k)
           group by rowbell.flaws_options(k) collate "C", rowbell.condition_outline(k.condition),
                    k.settings -> 'bodies', is_whole) g
   cross join rowbell.subscription_slips((select k from rowbell.subscriptions k where k.id = g.ids[1])) f
   cross join lateral (select k.name from rowbell.subscriptions k where k.id = any (g.ids) offset 0) s
   where g.is_whole or not f.is_early;
  return query
  select f.problem, 'subscription', s.name, f.detail,
         rowbell.remedy_of(command => array['subscription', 'show', s.name])
    from rowbell.subscriptions_alike() g
   cross join lateral (select v.problem, v.detail, g.ids from rowbell.values_findings(g.sample) v
                       union all select * from rowbell.group_flaws(g.sample, g.ids)
                       union all select 'scopes of two kinds', mix, g.ids
                                   from rowbell.scope_mix(rowbell.scoped_tables(g.sample)) as mix
                                  where has_mix and mix is not null) f
   -- `offset 0` keeps this a lookup by id.
   cross join lateral (select k.name from rowbell.subscriptions k where k.id = any (f.ids) offset 0) s;
end $$;
