-- Sends the named events to one subscription now, including delivered ones.
-- Of the filters, it uses the subscription and the seqs.
-- Parameters: as in filter.sql
-- One row: how many, @jobs of job_waits.sql, no cursor.
-- Locks: the jobs, and the events of delivered ones. Index: events_pkey.
\ir filter.sql
select count(*) filter (where case when f.dry_run then true else rowbell.retry_job(s.name, e.seq) is not null end),
       jsonb_build_object(coalesce(min(s.name), ''), coalesce(array_agg(e.seq), '{}')) as jobs, null as cursor
  from filter f, rowbell.subscriptions s, rowbell.events e
 where s.id = f.subscription_id and e.seq = any (f.seqs) and s.id = any (e.fanout);
