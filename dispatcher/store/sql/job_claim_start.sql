-- The start of job_claim_ordered and job_claim_ordered_simple: where each subscription starts.
\ir job_claim_asked.sql
wanted as materialized (
  select a.id, a.slots, a.lowest, least(a.highest, rowbell.screened_up_to(a.id)) as highest, a.place, a.by_scope,
         coalesce((select rowbell.order_start(h) from rowbell.subscription_state h
                    where h.subscription_id = a.id), 0) as mark
    from asked a where a.is_current
),
