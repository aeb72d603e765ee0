-- Records the result of a chore's step, for doctor.
-- Parameters:
--   @chore
--   @error  NULL if it succeeded
-- Rows: 1: the unix time of the first failure, or NULL. Locks: rows of rowbell.housekeeping. Index: housekeeping_pkey.
select rowbell.housekeeping_result(@chore, @error);
