-- The first part of each statement that takes filters. It names the parameters, in the order of cli/event/filter.h.
-- NULL means no filter.
-- A statement is one step of a scan.
-- It examines about @step_rows rows after the cursor and selects at most @most of them.
-- Its last column is the cursor for the next step, or NULL at the end.
-- Parameters:
--   @most
--   @step_rows
--   @subscription_id
--   @seqs
--   @type_ids
--   @hidden_type_ids
--   @scope
--   @lowest_seq
--   @highest_seq
--   @since
--   @until
--   @subject
--   @search
--   @states
--   @classes
--   @code
--   @after            the cursor
--   @dry_run
with filter as not materialized (
  select @most::int as most, @step_rows::int as step_rows,
         @subscription_id::int as subscription_id, @seqs::bigint[] as seqs, @type_ids::int[] as type_ids,
         @hidden_type_ids::int[] as hidden_type_ids, @scope::text as scope,
         coalesce(@lowest_seq::bigint, 0) as lowest_seq,
         coalesce(@highest_seq::bigint, 9223372036854775807) as highest_seq,
         @since::timestamptz as since, @until::timestamptz as until,
         @subject::text as subject, lower(@search::text) as search,
         -- The id of a trace, alone or in a traceparent. The subquery computes it once.
         (select substring(lower(@search) from '^ *(?:00-)?([0-9a-f]{32})(?:-[0-9a-f]{16}-[0-9a-f]{2})? *$')) as trace,
         @states::text[] as states, @classes::text[] as classes, @code::text as code,
         @after::bigint[] as after, @dry_run::boolean as dry_run,
         -- dry_run is NULL in a list. A change reads the events and attempts of jobs only if a filter needs them.
         @dry_run is null
           or num_nonnulls(@type_ids, @scope, @since, @until, @subject, @search, @code) > 0 as needs_details
)
