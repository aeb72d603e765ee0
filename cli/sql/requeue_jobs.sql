-- One step of rowbell.requeue_jobs. $1 subscription or NULL, $2 text[] of events (seqs and UUIDs) or NULL, $3 since, $4 until (of the
-- events), $5 text[] states, $6 dry run, $7 where the last step ended ('[0, 0]' at first).
-- One row: how many jobs; where this step ended, or NULL. Locks: the jobs, skipping locked ones. Index: jobs_waiting_pkey.
insert into rowbell.calls (name, arguments)
values ('requeue_jobs', jsonb_build_object(
          'subscription', $1::text,
          'ids', (select array_agg(case when v ~ '^[0-9]+$' then v::bigint else rowbell.event_seq(v::uuid) end) from unnest($2::text[]) as v),
          'since', $3::timestamptz, 'until', $4::timestamptz, 'states', coalesce($5::text[], '{poisoned,cancelled}'),
          'dry_run', $6::boolean, 'after', $7::jsonb))
returning result ->> 'count' as requeued, result ->> 'after' as after;
