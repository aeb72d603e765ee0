-- Work that Rowbell makes for one subscription: walks and repairs of an index, the rows of a backfill, and the jobs
-- that a tracker gives itself.

-- Records events that no relay sees, because they are stored as fanned out to `target`.
-- The arrays have an element for each event. Returns the seqs, ascending and in the order of the arrays.
create or replace function rowbell.direct_events(
  target rowbell.subscriptions, type text, subjects text[], data jsonb[],
  keys text[] default null, scopes text[] default null, op text default null)
returns bigint[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  declared constant int := (select t.id from rowbell.event_types t where t.type = direct_events.type);
  seqs     bigint[];
begin
  perform pg_current_xact_id();   -- a transaction needs its id before it takes a seq (docs/internals/decisions/0003)
  seqs := array(select nextval('rowbell.events_seq_seq') from unnest(subjects));
  insert into rowbell.events (seq, type_id, scope, key, op, subject, data, fanned_out_at, fanout)
    overriding system value
    select e.seq, declared, e.scope, e.key, op, e.subject, e.payload, now(), array[target.id]
      from unnest(seqs, scopes, keys, subjects, data) as e (seq, scope, key, subject, payload);
  return seqs;
end $$;

-- Queues a job for each of these events, which come from direct_events, and returns the same seqs.
create or replace function rowbell.queue_direct(target rowbell.subscriptions, seqs bigint[]) returns bigint[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if target.left_at is not null then   -- see held.sql
    insert into rowbell.jobs_waiting (subscription_id, event_seq, state, last_class)
      select target.id, unnest(seqs), 'held', 'left';
    return seqs;
  end if;
  insert into rowbell.jobs (subscription_id, event_seq) select target.id, unnest(seqs);
  if found then
    perform rowbell.turns_give(target.id, seqs) where target.takes_turns;
    perform rowbell.jobs_wake(array[target.id], seqs[1]);
  end if;
  return seqs;
end $$;

-- Gives such an event a job that waits until run_at. If that is NULL, the job has failed its attempt, and is poisoned.
create or replace function rowbell.queue_direct_later(subscription int, seq bigint, run_at timestamptz) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  insert into rowbell.jobs_waiting (subscription_id, event_seq, state, run_at, attempts, last_class)
    values (subscription, seq, case when run_at is null then 'poisoned' else 'waiting' end, run_at,
            (run_at is null)::int, case when run_at is null then 'rejected' end);
end $$;
