-- One step of `job requeue` or `job retry`.
-- Parameters: as in filter.sql
-- One row: how many, how many were erased, @jobs of job_waits.sql, cursor. Locks: the jobs, skipping locked ones.
\ir job_step.sql
select (select sum(rowbell.requeue_jobs(s.name, s.seqs, dry_run => f.dry_run, states => f.states))
          from filter f, found_by_subscription s),
       (select count(*) from found j where j.last_class = 'erased') as erased,
       (select jsonb_object_agg(s.name, s.seqs) from found_by_subscription s) as jobs, n.cursor
  from next n;
