-- Compares rows with their documents.
-- Parameters:
--   @subscription
--   @table
--   @trusted_roles
--   @side
--   @keys
--   @documents      those of the engine
--   @newest_seq     when the step began
-- Rows, one for each difference: key, kind, problem, whether work is pending.
-- Locks: the table, against DDL. Index: the key of the table, search_pkey, events_claim, jobs_pkey.
select c.key, c.difference, c.problem, c.pending
  from rowbell.verify_compare(@subscription, @table, @trusted_roles::text[], @side,
                              @keys::text[], @documents, @newest_seq::bigint) as c;
