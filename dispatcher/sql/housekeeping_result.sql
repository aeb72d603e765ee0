-- Records the result of a chore's step, for doctor.
-- Parameters: $1 text chore, $2 text error; NULL: it succeeded. Rows: 1: the unix time of the first failure, or NULL.
-- Locks: rows of rowbell.housekeeping. Index: housekeeping_pkey.
select rowbell.housekeeping_result($1, $2);
