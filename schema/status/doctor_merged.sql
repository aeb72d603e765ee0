-- The findings of rowbell.doctor about subscriptions. One migration or outage can hit hundreds of them alike, so equal
-- findings become one. The subscriptions of each file stay apart, because their remedy may be a change of that file.

-- Returns the names with commas between them, or NULL if they are too many for a command that a person reads.
create or replace function rowbell.names_listed(names text[]) returns text
language sql stable
return case when length(array_to_string(names, ',')) <= 300 then array_to_string(names, ',') end;

-- Makes one remedy for equal findings from that of the first. Where the names are too many, the command selects by the
-- finding, or by the class of the poisoned jobs. It tests no receiver first, since one that is down stops the rest.
create or replace function rowbell.remedy_merged(problem text, names text, first rowbell.remedy) returns rowbell.remedy
language sql stable
return rowbell.remedy_of(
  mend => (first).mend, variant => (first).variant, quote => (first).quote,
  command => case
    when (first).shared is not null and names is not null then array_replace((first).shared, '{names}', names)
    when (first).mend is not null then
      (first).mend || case when names is null then array['--finding', problem] else array['--subscription', names] end
    when (first).shared is not null then
      array_replace(array_remove((first).shared, '{names}'), '--subscription', '--all')
    else (first).command end);

-- Names customers, in the order given: customer "Acme", or 2 customers: "Acme", "Globex". Returns NULL for none.
create or replace function rowbell.customers_named(customers text[]) returns text
language sql stable
return (select case count(*) when 1 then 'customer ' else count(*) || ' customers: ' end
               || string_agg(to_json(c.customer)::text, ', ' order by c.place)
          from (select u.customer, min(u.place) as place from unnest(customers) with ordinality as u (customer, place)
                 where u.customer is not null group by u.customer) c);

-- Returns the merged findings, with their subscriptions and the file that manages these. If each subscription needs a
-- command of its own, such as one for a new secret, a finding is split into parts of 5. A command that only shows
-- something is given for the first subscription, as an example.
-- Customers' own trouble (of_customers) makes one finding for each problem, however much the details differ.
create or replace function rowbell.doctor_merged()
returns table (problem text, kind text, name text, detail text, remedies rowbell.remedy[], names text[], file text,
               of_customers boolean)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  with found as (
    select * from rowbell.doctor_jobs()
    union all
    select f.*, null, f.detail,
           -- A customer chooses its condition and its secret. The portal refuses a condition with a problem, so one
           -- that has got a problem since is the host's doing.
           f.problem in ('condition put aside', 'secret has blanks')
      from (select * from rowbell.doctor_subscriptions()
            union all select * from rowbell.doctor_problems()
            union all select * from rowbell.doctor_copies()
            union all select * from rowbell.doctor_owners()) f),
  findings as materialized (
    select f.*, k.merges, s.customer, s.file, f.of_customer and s.customer is not null as is_notice
      from found f
     cross join lateral (select f.kind in ('subscription', 'jobs', 'webhook', 'index')) as k (merges)
      left join lateral (select n.customer, (select m.file from rowbell.managed m where m.subscription_id = n.id)
                           from rowbell.subscriptions n where n.name = f.name and k.merges limit 1) s on true),
  notices as (
    select f.problem, min(f.kind) as kind, array_agg(distinct f.name order by f.name) as names,
           rowbell.customers_named(array_agg(f.customer order by f.jobs desc, f.customer)) as customers,
           string_agg(nullif(f.detail, ''), '; ' order by f.detail) as detail, min((f.remedy).mend) as mend,
           case when bool_or((f.remedy).variant = 'customer egress') then 'customer egress' else '' end as variant
      from findings f where f.is_notice group by f.problem),
  numbered as (
    select f.*, (f.remedy).variant, (f.remedy).quote,
           case when ((f.remedy).shared, (f.remedy).mend) is null
                     and ((f.remedy).command[2] in ('show', 'status')) is not true
                then (dense_rank() over (partition by f.problem, (f.remedy).variant, (f.remedy).quote, f.shared_detail,
                                                      f.file order by f.remedy) - 1) / 5 end as part
      from findings f where not f.is_notice),
  merged as (
    select n.problem, n.kind, min(n.name) as name, min(n.detail) as detail, n.file, n.part,
           concat(sum(n.jobs), n.shared_detail) as shared_detail,
           rowbell.customers_named(array_agg(n.customer order by n.jobs desc, n.customer)) as customers,
           array_agg(distinct n.name order by n.name) filter (where n.merges) as names,
           array_agg(distinct n.remedy order by n.remedy) as remedies
      from numbered n
     group by n.problem, n.kind, case when not n.merges then n.name end, n.variant, n.quote, n.shared_detail, n.file,
              n.part)
  select m.problem, m.kind, m.name, concat_ws('; ', nullif(m.detail, ''), m.customers), m.remedies[1:1], m.names,
         m.file, false
    from merged m where m.names[2] is null
  union all
  select m.problem, m.kind, array_to_string(m.names, ', '), concat_ws('; ', nullif(m.shared_detail, ''), m.customers),
         case when m.part is not null then m.remedies
              else array[rowbell.remedy_merged(m.problem, rowbell.names_listed(m.names), m.remedies[1])] end,
         m.names, m.file, false
    from merged m where m.names[2] is not null
  union all
  select n.problem, n.kind, array_to_string(n.names, ', '),
         concat_ws(': ', n.customers, case when n.names[2] is null then n.detail end),
         array[rowbell.remedy_merged(n.problem, rowbell.names_listed(n.names), rowbell.remedy_of(
           mend => n.mend, variant => n.variant,
           command => case when n.names[2] is null then array['subscription', 'show', n.names[1]]
                           else array['subscription', 'list', '--finding', n.problem] end))],
         n.names, null, true
    from notices n;
end;

-- INTERNAL for operator.
-- Returns the names of the subscriptions that have a finding, for the filter --finding.
create or replace function rowbell.subscriptions_with_finding(problem text) returns setof text
language sql stable security definer set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off
begin atomic
  select unnest(m.names) from rowbell.doctor_merged() m where m.problem = subscriptions_with_finding.problem;
end;
