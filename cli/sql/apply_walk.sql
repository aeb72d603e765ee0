-- Takes a step of a first walk.
-- Parameters:
--   @tracker
-- One row: false if the tracker or a table was busy. Locks: the tracker's row; ACCESS SHARE on its tables.
select rowbell.apply_walk(@tracker::int);
