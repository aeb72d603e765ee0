-- One step of `job requeue` or `job retry`.
-- Parameters: as in filter.sql
-- One row: how many, cursor. Locks: the jobs, skipping locked ones.
\ir job_step.sql
select (select sum(rowbell.requeue_jobs(s.name, s.seqs, dry_run => f.dry_run, states => f.states))
          from filter f, found_by_subscription s),
       n.cursor
  from next n;
