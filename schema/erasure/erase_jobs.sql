-- Which jobs an erasure cancels, and how.

-- Returns the subscriptions that keep their jobs. The stream must be complete (G5), and an index or a tracker forgets a
-- row only through its job. They all need only the address.
create or replace function rowbell.erasure_spared(erasure rowbell.erasure) returns int[]
language sql stable
return array(select s.id from rowbell.subscriptions s
              where s.kind || '' in ('sse', 'index') and s.id <> all ((erasure).abandoned)
                and (rowbell.kind_of(s) <> 'objects'
                     or exists (select from rowbell.trackers t where t.subscription_id = s.id)));

-- Returns the jobs of these events that are not spared. An event that is not fanned out has a `pending` job for each of
-- its routes.
create or replace function rowbell.erasure_jobs(seqs bigint[], spared int[])
returns table (target rowbell.subscriptions, seq bigint, state text, is_delete boolean)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select s.target, e.seq, job.state,
           (rowbell.event_kind(e) in ('row', 'collection') and e.op = 'delete'
            or rowbell.may_have_document(e) and e.data ->> 'op' = 'delete') is true
      from rowbell.events e
     cross join lateral (
       select id, (select j.state from rowbell.job_states j
                    where j.subscription_id = id and j.event_seq = e.seq limit 1)
         from unnest(e.fanout) as id
       union all
       select r.subscription_id, 'pending' from rowbell.routes_matching(e.type_id, e.scope) r
        where e.fanned_out_at is null
       offset 0) job
     cross join lateral (select k from rowbell.subscriptions k where k.id = job.id offset 0) as s (target)
     where e.seq = any (seqs) and job.state is not null and job.id <> all (spared);
end $$;

-- Cancels the jobs of these events, which the caller has locked, with the class `erased`. A running job loses its
-- lease, so that its answer is not stored. Raises 55P03 if a job is locked, or if a builder has claimed it: that one
-- may still record an object, which a later step must find.
create or replace function rowbell.erase_jobs(seqs bigint[], spared int[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  queue record;
begin
  perform rowbell.cancel_pending(seqs, spared);
  for queue in select (array_agg(j.target))[1] as target, array_agg(j.seq) as seqs
                 from rowbell.erasure_jobs(seqs, spared) j group by (j.target).id loop
    update rowbell.jobs j set lease_until = null, lease_token = null
     where j.subscription_id = (queue.target).id and j.event_seq = any (queue.seqs) and j.lease_until is not null
       and rowbell.kind_of(queue.target) <> 'objects';
    perform rowbell.cancel_seqs(queue.target, queue.seqs);
    update rowbell.jobs_waiting w set last_class = 'erased'
     where w.subscription_id = (queue.target).id and w.event_seq = any (queue.seqs) and w.state || '' = 'cancelled';
    if exists (select from rowbell.job_states j
                where j.subscription_id = (queue.target).id and j.event_seq = any (queue.seqs)
                  and j.last_class is distinct from 'erased') then
      raise exception 'a job of % is in use', (queue.target).name using errcode = 'lock_not_available';
    end if;
  end loop;
end $$;
