-- The start of each claim: the active ones of its subscriptions. A claim takes no job of one that has changed since the
-- caller has read it, so an event that follows the change cannot be sent with the former settings.
with asked as materialized (
  select w.id, w.slots, w.lowest, w.highest, w.place, s.order_by_scope as by_scope, s.version = w.version as is_current
    from unnest(@subscription_ids::int[], @slots::int[], @lowest::bigint[], @highest::bigint[], @versions::bigint[])
         with ordinality w(id, slots, lowest, highest, version, place)
   cross join lateral (select k.order_by_scope, k.xmin::text::bigint as version from rowbell.subscriptions k
                        where k.id = w.id and k.state = 'active' offset 0) s   -- one lookup for each
),
