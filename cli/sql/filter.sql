-- The first part of each statement that takes filters. It names the parameters, in the order of cli/event/filter.h.
-- NULL means no filter.
-- A statement is one step of a scan: it examines about $2 rows after the cursor and selects at most $1 of them.
-- Its last column is the cursor for the next step, or NULL at the end.
with filter as not materialized (
  select $1::int as most, $2::int as step_rows,
         $3::int as subscription_id, $4::bigint[] as seqs, $5::int[] as type_ids,
         $6::int[] as hidden_type_ids, $7::text as scope,
         coalesce($8::bigint, 0) as lowest_seq, coalesce($9::bigint, 9223372036854775807) as highest_seq,
         $10::timestamptz as since, $11::timestamptz as until, $12::text as subject, lower($13::text) as search,
         $14::text[] as states, $15::text[] as classes, $16::text as code,
         $17::bigint[] as after, $18::boolean as dry_run,
         -- dry_run is NULL in a list. A change reads the events and attempts of jobs only if a filter needs them.
         $18 is null or num_nonnulls($5, $7, $10, $11, $12, $13, $16) > 0 as needs_details
)
