-- Lists the jobs of an append that had a data fault, so that they can be appended one by one.
-- Parameters:
--   @stream_id
--   @faulty_seqs  that are known to fail
--   @lowest       the range of that append
--   @highest
-- Rows: event_seq, ascending. Locks: none. Index: jobs_pkey.
select k.event_seq
  from rowbell.jobs k
 where k.subscription_id = (select t.subscription_id from rowbell.streams t where t.id = @stream_id::int)
   and k.event_seq between @lowest::bigint and @highest::bigint
   and k.event_seq <> all(@faulty_seqs::bigint[])
 order by k.event_seq
 limit 500;
