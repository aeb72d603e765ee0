-- A part of a claim: the stored size of the row values of `found`, for the subscriptions in @readers.
value_sizes as (
  select rowbell.values_sizes(array_agg(f.event_seq)) as by_seq
    from found f where f.subscription_id = any (@readers::int[])
),
