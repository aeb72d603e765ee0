-- Sends the hints that index_build_next.sql has returned, in a commit that waits for nothing.
-- Parameters:
--   @hints
-- Rows: 1. Locks: none.
select rowbell.build_announce(@hints::text[]);
