-- A problem is what an entry asks for and cannot get. An entry is a stored object type or subscription. Files,
-- commands, SQL functions and doctor all read the rows of rowbell.problems. type_rules.sql and subscription_rules.sql
-- give each rule its severity, which says who refuses a new problem (changes.sql):
--
--   loss     everybody, because changes would make no event
--   error    also everybody, except the SQL function of another entry: a migration makes one change after the other
--   early    files and commands. A later table or type can mend it, and no event exists before its type.
--   warning  nobody

-- Returns the problems of these subscriptions, each with the `ids` that have it. A check takes about a millisecond, and
-- thousands of customers' endpoints differ only in their tenant and in the numbers of their condition. So one of each
-- such group is examined for all. The tenant matters only if it has tables of its own.
create or replace function rowbell.group_problems(reader name, subscriptions int[], with_warnings boolean)
returns table (ids int[], rule text, severity rowbell.severity, detail text, remedy text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
declare
  has_mix boolean;   -- most databases have only one kind of scope
  sample  rowbell.subscriptions;
begin
  for ids in
      select array_agg(s.id) from rowbell.subscriptions s where s.id = any (subscriptions)
       group by rowbell.problems_basis(s) collate "C", rowbell.condition_outline(s.condition),
                case when s.scope in (select rowbell.scope_of(p.tenant::text) from rowbell.published p
                                       where subscriptions[2] is not null) then s.scope end loop
    select * into sample from rowbell.subscriptions s where s.id = ids[1];
    return query
      with found as materialized (select * from rowbell.subscription_problems(reader, sample)),
      conditions as materialized (   -- the detail of a comparison quotes its number
        select array_agg(s.id) as ids from rowbell.subscriptions s
         where s.id = any (group_problems.ids) and exists (select from found f where f.rule = 'condition cannot match')
         group by s.condition::text)
      select ids, f.* from found f where f.rule <> 'condition cannot match' or ids[2] is null
      union all
      select c.ids, f.* from conditions c
       cross join rowbell.subscription_problems(reader, (select s from rowbell.subscriptions s where s.id = c.ids[1])) f
       where f.rule = 'condition cannot match' and group_problems.ids[2] is not null;
    if with_warnings then
      has_mix := coalesce(has_mix, rowbell.scope_mix(array(select p from rowbell.published p)) is not null);
      return query select ids, a.rule, 'warning'::rowbell.severity, a.detail, null
                     from rowbell.access_problems(sample, has_mix) a where a.detail is not null;
    end if;
  end loop;
end $$;

-- Returns the problems of some entries, down to the severity `mildest`. `rule` is the name of doctor's finding. A
-- `remedy` is a sentence for the role `reader`, and names a column's type only if that role may read it.
create or replace function rowbell.problems(reader name, entries rowbell.entries, mildest rowbell.severity)
returns table (kind text, id int, name text, owner name, rule text, severity rowbell.severity, detail text, remedy text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  if entries.types <> '{}' then
    return query
      select 'type', o.type_id, h.name, h.owner, p.*
        from rowbell.object_types o cross join rowbell.object_head(o) h
       cross join rowbell.type_problems(reader, o, mildest = 'warning') p
       where o.type_id = any (entries.types) and p.severity <= mildest;
  end if;
  if entries.subscriptions <> '{}' then
    return query
      select 'subscription', s.id, s.name, s.owner, p.rule, p.severity, p.detail, p.remedy
        from rowbell.group_problems(reader, entries.subscriptions, mildest = 'warning') p
       -- `offset 0` keeps this a lookup by id.
       cross join lateral (select k.id, k.name, k.owner from rowbell.subscriptions k
                            where k.id = any (p.ids) offset 0) s
       where p.severity <= mildest;
  end if;
end $$;
