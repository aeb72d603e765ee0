-- The findings of rowbell.doctor about subscriptions. One migration or outage can hit hundreds of them alike, so equal
-- findings become one. The subscriptions of each file stay apart, because their remedy may be a change of that file.

-- Returns the flaws of all subscriptions. Of those that differ only in their tenant, one is examined, unless tenants
-- have tables of their own whose columns matter.
create or replace function rowbell.doctor_flaws() returns table (problem text, subject text, detail text, remedy text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
  with alike as (
    select min(s.id) as id, array_agg(s.name) as names
      from rowbell.subscriptions s cross join rowbell.flaws_basis(s) as basis
     where basis is not null
     group by basis, case when s.condition is not null
                           and exists (select from rowbell.published p where p.tenant is not null) then s.scope end),
  examined as materialized (select a.names, s as target from alike a join rowbell.subscriptions s on s.id = a.id),
  flaws as materialized (
    select e.names, f.problem, f.detail
      from examined e cross join rowbell.subscription_flaws(e.target, rowbell.flaws_tables(e.target)) f)
  select f.problem, 'subscription ' || name, f.detail, 'rowbell subscription show ' || name
    from flaws f cross join unnest(f.names) as name;
end $$;

-- Makes one remedy of the distinct remedies of equal findings. If they only show something, one example is enough.
create or replace function rowbell.remedies_joined(remedies text[]) returns text
language sql immutable
return case when remedies[1] ~ '^rowbell (subscription show |index status |backfill status )' then remedies[1]
            else array_to_string(remedies, ' && ') end;

-- Returns the merged findings, with the names of their subscriptions. One has at most 1,000 names, so that its remedy
-- fits a command line. rowbell.doctor_jobs explains the columns of `findings`.
create or replace function rowbell.doctor_merged()
returns table (problem text, subject text, detail text, remedy text, advice text, names text[])
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  with findings as (
    select * from rowbell.doctor_jobs()
    union all
    select f.*, null, null, f.detail, null
      from (select * from rowbell.doctor_subscriptions()
            union all select * from rowbell.doctor_flaws()
            union all select * from rowbell.doctor_copies()
            union all select * from rowbell.doctor_owners()) f),
  named as (
    select f.*, coalesce(parts[1], f.subject) as noun, parts[2] as name
      from findings f
     cross join regexp_match(f.subject, '^(subscription|jobs of|webhook|index) (.*)') as parts),
  numbered as (
    select n.*,
           dense_rank() over (order by n.problem, n.noun, n.advice, n.shared_detail, n.shared_remedy, m.file)
             as likeness
      from named n
      left join rowbell.subscriptions s on s.name = n.name
      left join rowbell.managed m on m.subscription_id = s.id),
  merged as (
    select min(n.problem) as problem, min(n.noun) as noun, min(n.subject) as subject, min(n.detail) as detail,
           min(n.advice) as advice, min(n.shared_remedy) as shared_remedy,
           concat(sum(n.jobs), min(n.shared_detail)) as shared_detail,
           array_agg(distinct n.name order by n.name) as names,
           array_agg(distinct n.remedy order by n.remedy) as remedies
      from (select *, row_number() over (partition by likeness order by name) - 1 as place from numbered) n
     group by n.likeness, n.place / 1000)
  select m.problem, m.subject, m.detail, m.remedies[1], m.advice, m.names from merged m where cardinality(m.names) = 1
  union all
  select m.problem, replace(m.noun, 'subscription', 'subscriptions') || ' ' || array_to_string(m.names, ', '),
         m.shared_detail,
         coalesce(replace(m.shared_remedy, '{names}', array_to_string(m.names, ',')),
                  rowbell.remedies_joined(m.remedies)),
         m.advice, m.names
    from merged m where cardinality(m.names) > 1;
end;
