-- A part of a claim: what the jobs in `claimed` deliver to the subscriptions in @readers. One call for each of those.
valued as (
  select b.subscription_id, v.*
    from (select c.subscription_id, array_agg(c.event_seq) as seqs, array_agg(c.attempts::int) as attempts
            from claimed c where c.subscription_id = any ((select r.ids from readers r)::int[])
           group by c.subscription_id) b
   cross join rowbell.values_of_jobs(b.subscription_id, b.seqs, b.attempts) v
),
