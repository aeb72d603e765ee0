-- The start of job_claim_ordered and job_claim_ordered_simple: where each subscription starts.
with wanted as materialized (
  select w.id, w.slots, w.lowest, least(w.highest, rowbell.screened_up_to(w.id)) as highest, w.place,
         coalesce((select rowbell.order_start(h) from rowbell.subscription_state h
                    where h.subscription_id = w.id), 0) as mark,
         (select s.order_by_scope from rowbell.subscriptions s where s.id = w.id) as by_scope
    from unnest(@subscription_ids::int[], @slots::int[], @lowest::bigint[], @highest::bigint[])
         with ordinality w(id, slots, lowest, highest, place)
   where (select s.state = 'active' from rowbell.subscriptions s where s.id = w.id)
),
