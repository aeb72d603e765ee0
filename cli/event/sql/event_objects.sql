-- The object events that were made from a change.
-- Parameters:
--   @seq
--   @row_limit  for each builder
-- Rows: those of rowbell.event_objects. Locks: none. Indexes: events_pkey, events_subject, event_values_pkey.
select * from rowbell.event_objects(@seq::bigint, @row_limit::int);
