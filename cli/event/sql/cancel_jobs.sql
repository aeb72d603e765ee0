-- One step of `job cancel`.
-- Parameters: as in filter.sql
-- One row: how many, cursor. Locks: the jobs, skipping locked ones.
\ir job_step.sql
select (select sum(case when f.dry_run then cardinality(s.seqs) else rowbell.cancel_jobs(s.name, s.seqs) end)
          from filter f, found_by_subscription s where s.kind <> 'sse'),
       n.cursor
  from next n;
