-- Which jobs an erasure cancels, which of them it protects, and how it cancels them.

-- Returns the subscriptions that keep their jobs. The stream must be complete (G5), and an index or a tracker forgets a
-- row only through its job. They all need only the address.
create or replace function rowbell.erasure_spared(erasure rowbell.erasure) returns int[]
language sql stable
return array(select s.id from rowbell.subscriptions s
              where s.kind || '' in ('sse', 'index', 'tracker') and s.id <> all ((erasure).abandoned));

-- Returns the jobs of these events that are not spared. An event that is not fanned out has a `pending` job for each of
-- its routes.
create or replace function rowbell.erasure_jobs(seqs bigint[], spared int[])
returns table (target rowbell.subscriptions, event rowbell.events, state text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select s.target, e, job.state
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

-- Returns what an event tells of its subject's state, or no row if it is no change. A recorded event counts only if a
-- worker gets its subject's objects, as one that runs the application's serializer does.
--   shape  is the same for the events of a row, and for those of all types that have the same object
create or replace function rowbell.event_change(event rowbell.events) returns table (op text, shape jsonb)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  if rowbell.event_kind(event) in ('row', 'collection', 'backfill') then
    return query values (coalesce(event.op, 'read'), '"row"'::jsonb);
  elsif rowbell.may_have_document(event)
        and (exists (select from rowbell.event_sources(event.seq)) or rowbell.erased_at(event.seq) is not null) then
    return query values (event.data ->> 'op', coalesce(
      (select o.source - '{operations,becomes,condition,of}'::text[] from rowbell.object_types o
        where o.type_id = event.type_id), to_jsonb(event.type_id)));
  elsif rowbell.event_kind(event) = 'domain' and exists (
          select from rowbell.object_types o cross join rowbell.routes_matching(o.type_id, null) r
           where event.subject ^@ concat(o.source ->> 'from', '/')
             and (select s.kind = 'worker' from rowbell.subscriptions s where s.id = r.subscription_id)) then
    return query values ('update', to_jsonb(event.type_id));
  end if;
end $$;

-- True if a subscription need not get a change to have its subject's last state: a later delete, or a later change
-- of that shape, went to the subscription. After a create, any such change will do, as the receiver has nothing that
-- could be stale. `between` keeps the sort order, by which the newer events tend to come first.
create or replace function rowbell.change_is_superseded(event rowbell.events, op text, shape jsonb, subscription int)
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
begin
  return rowbell.has_subject_index() and (
    select true from rowbell.events l
     where left(l.subject, 100) collate "C" between left(event.subject, 100) and left(event.subject, 100)
       and l.fanned_out_at is not null and l.subject is not null
       and case when l.seq > event.seq and l.subject = event.subject and not rowbell.event_is_covered(l)
                     and (l.scope <> event.scope) is not true
                then (select (c.op = 'delete' or c.shape = shape) and (op = 'create' or subscription = any (l.fanout))
                        from rowbell.event_change(l) c) end
     order by left(l.subject, 100) collate "C" desc limit 1) is not null;
end $$;

-- Returns the open jobs that an erasure would cancel. Without one that `is_newest`, a receiver stays stale. A
-- subscription is owed no change from after it left its file.
create or replace function rowbell.erasure_open_jobs(erasure rowbell.erasure, seqs bigint[])
returns table (subscription_id int, name text, seq bigint, state text, is_delete boolean, is_newest boolean)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select k.id, k.name, (k.event).seq, k.state, k.op = 'delete' and k.is_owed,
           case when not k.is_owed then false when k.op = 'delete' then true when k.op is null or k.place > 1 then false
                else not rowbell.change_is_superseded(k.event, k.op, k.shape, k.id) end
      from (select (j.target).id, (j.target).name, j.event, j.state, c.op, c.shape,
                   rowbell.event_is_after((j.event).seq, (j.target).left_at) is not true as is_owed,
                   row_number() over (partition by (j.target).id, (j.event).subject, (j.event).scope, c.shape
                                      order by (j.event).seq desc) as place
              from rowbell.erasure_jobs(seqs, rowbell.erasure_spared(erasure)) j
              left join lateral rowbell.event_change(j.event) c on true
             where j.state <> 'cancelled') k;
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
  for queue in select (array_agg(j.target))[1] as target, array_agg((j.event).seq) as seqs
                 from rowbell.erasure_jobs(seqs, spared) j group by (j.target).id loop
    update rowbell.jobs j set lease_until = null, lease_token = null
     where j.subscription_id = (queue.target).id and j.event_seq = any (queue.seqs) and j.lease_until is not null
       and (queue.target).kind not in ('builder', 'tracker');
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
