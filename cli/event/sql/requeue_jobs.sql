-- One step of `job requeue` or `job retry`.
-- Parameters: as in filter.sql
-- One row: how many, how many were erased, the subscriptions that were woken, @jobs of job_waits.sql, cursor.
-- Locks: the jobs, skipping locked ones.
\ir job_step.sql
\ir outage_step.sql
select (select sum(rowbell.requeue_jobs(s.name, s.seqs, dry_run => f.dry_run, states => f.states))
          from filter f, found_by_subscription s),
       (select count(*) from found j where j.last_class = 'erased') as erased,
       (select count(*) from filter f, outages o where f.after is null) as woken,
       (select l.jobs from listed l) as jobs, n.cursor
  from next n;
