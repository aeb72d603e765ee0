-- The first half of a sample (relay/low_water.h): the highest seq assigned so far.
-- It must run before sample_xid.sql, as a separate statement.
-- Rows: one: seq. Locks: none.
select s.last_value - (not s.is_called)::int as seq from rowbell.events_seq_seq s
