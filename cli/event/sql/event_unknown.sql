-- The first of some ids that names no stored event. A UUID must match in full, because one of another installation can
-- have the seq of an event here.
-- Parameters:
--   @events  seqs and UUIDs
-- One row: that id, and how many such ids there are; none if all are known. Locks: none. Index: events_pkey.
select given.id, count(*) over () as unknown
  from unnest(@events::text[]) with ordinality as given (id, place)
  left join lateral (
    select e.seq from rowbell.events e
     where e.seq = case when given.id ~ '^[0-9]+$' then given.id::bigint else rowbell.event_seq(given.id::uuid) end
       and (given.id ~ '^[0-9]+$' or rowbell.event_id(e.occurred_at, e.seq)::text = lower(given.id))
     limit 1) stored on true
 where stored.seq is null
 order by given.place limit 1;
