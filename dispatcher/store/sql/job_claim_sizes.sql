-- A part of a claim: the stored size of the row values of `found`, for the subscriptions in @readers.
-- Those in `outdated` wait until the caller has their present version. Else new columns could go to a former URL.
-- The claims apply both rules to the events of job_claim_reads.sql too, when they read them.
readers as materialized (
  select array_agg(r.key::int) as ids,
         array_agg(r.key::int) filter (where r.value is distinct from (
           select s.xmin::text from rowbell.subscriptions s where s.id = r.key::int)) as outdated
    from jsonb_each_text(@readers::jsonb) r
),
value_sizes as (
  select rowbell.values_sizes(array_agg(f.event_seq)) as by_seq
    from found f where f.subscription_id = any ((select r.ids from readers r)::int[])
),
