-- The findings of rowbell.doctor about subscriptions. One migration or outage can hit hundreds of them alike, so equal
-- findings become one. The subscriptions of each file stay apart, because their remedy may be a change of that file.

-- Returns the names with commas between them, or NULL if they are too many for a command that a person reads.
create or replace function rowbell.names_listed(names text[]) returns text
language sql stable
return case when length(array_to_string(names, ',')) <= 300 then array_to_string(names, ',') end;

-- Returns the actions of `rowbell subscription mend` that are the remedy of a problem, or NULL.
create or replace function rowbell.mend_actions(problem text) returns text
language sql immutable
return case problem when 'disabled' then 'test,resume' when 'failing' then 'retry'
                    when 'copy is out of date' then 'backfill' end;

-- True if a remedy changes nothing, so that one example is enough for equal findings.
create or replace function rowbell.remedy_only_shows(remedy text) returns boolean
language sql immutable
return remedy ~ '^rowbell (subscription show |index status |backfill status )';

-- Makes one remedy for equal findings. `remedies` has their distinct remedies, and `shared` their shared_remedy. Where
-- the names are too many, the command selects by the finding, or by the class of the poisoned jobs.
create or replace function rowbell.remedy_merged(problem text, names text[], remedies text[], shared text) returns text
language sql stable
return coalesce(
  replace(shared, '{names}', rowbell.names_listed(names)),
  'rowbell subscription mend ' || rowbell.mend_actions(problem)
    || coalesce(' --subscription ' || rowbell.names_listed(names), ' --finding ' || quote_literal(problem)),
  replace(shared, '--subscription {names}', '--all'),
  case when rowbell.remedy_only_shows(remedies[1]) then remedies[1] else array_to_string(remedies, ' && ') end);

-- Returns the merged findings, with the names of their subscriptions. rowbell.doctor_jobs explains the columns of
-- `findings`. If each subscription needs a command of its own, such as one for a new secret, a finding has at most 5.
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
    select n.*, m.file,
           case when coalesce(n.shared_remedy, rowbell.mend_actions(n.problem)) is null
                     and not rowbell.remedy_only_shows(n.remedy)
                then (dense_rank() over (partition by n.problem, n.advice, n.shared_detail, m.file
                                         order by n.remedy) - 1) / 5 end as part
      from named n
      left join (rowbell.managed m join rowbell.subscriptions s on s.id = m.subscription_id) on s.name = n.name),
  merged as (
    select n.problem, n.noun, min(n.subject) as subject, min(n.detail) as detail, n.advice, n.shared_remedy,
           concat(sum(n.jobs), n.shared_detail) as shared_detail,
           array_agg(distinct n.name order by n.name) as names,
           array_agg(distinct n.remedy order by n.remedy) as remedies
      from numbered n
     group by n.problem, n.noun, n.advice, n.shared_detail, n.shared_remedy, n.file, n.part)
  select m.problem, m.subject, m.detail, m.remedies[1], m.advice, m.names from merged m where cardinality(m.names) = 1
  union all
  select m.problem, replace(m.noun, 'subscription', 'subscriptions') || ' ' || array_to_string(m.names, ', '),
         m.shared_detail, rowbell.remedy_merged(m.problem, m.names, m.remedies, m.shared_remedy), m.advice, m.names
    from merged m where cardinality(m.names) > 1;
end;

-- Returns the names of the subscriptions that have a finding, for `rowbell subscription mend --finding`.
create or replace function rowbell.subscriptions_with_finding(problem text) returns setof text
language sql stable security definer set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off
begin atomic
  select unnest(m.names) from rowbell.doctor_merged() m where m.problem = subscriptions_with_finding.problem;
end;
