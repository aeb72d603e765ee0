-- The usual claim: it takes only first attempts of small events.
-- An event is small if it fits into one slot's share of the bytes.
-- Such jobs need no join in the UPDATE, no sorting and no history.
-- The others are returned with 0 attempts and left to job_claim.
-- Parameters: $1 to $7 of job_claim. Rows: its first nine columns. Locks and indexes: as in job_claim.
\ir job_claim_ready.sql
\ir job_claim_small.sql
