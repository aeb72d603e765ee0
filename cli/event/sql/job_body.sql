-- What a subscription has sent for an event.
-- Parameters:
--   @subscription
--   @seq
--   @attempt       0 for the latest
-- One row. Locks: none. Indexes: events_pkey, event_values_pkey, attempts_event.
select b.body, b.hidden, b.caveat from rowbell.job_body(@subscription, @seq::bigint, nullif(@attempt::int, 0)) b;
