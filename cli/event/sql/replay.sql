-- One step of `replay`.
-- Parameters:
--   @subscription
--   @since
--   @until          or NULL
--   @last_seq       of the step before (0: none)
--   @dry_run
--   @again
--   @type_patterns  or NULL
--   @rate           jobs per second, or NULL
--   @start          when the first step began, or NULL
--   @queued_jobs    so far
-- One row: queued, last_seq (NULL: the end), @start for the next step, and the erased events that it has skipped.
-- Events after @start are left out, because they are being delivered anyway.
-- Locks: the events that get a job. Index: events_pkey.
select r.queued, r.last_seq, began_at, r.erased
  from coalesce(@start::timestamptz, now()) as began_at,
       rowbell.replay_counted(
         @subscription, @since::timestamptz, least(@until::timestamptz, began_at), @last_seq::bigint, most => 1000,
         dry_run => @dry_run::boolean, again => @again::boolean, types => @type_patterns::text[], rate => @rate::float8,
         start_at => began_at + @queued_jobs::bigint / @rate::float8 * interval '1 second') as r;
