-- The table endpoint_attempts is an index of attempts by endpoint and time. A real index on attempts_stored would tax
-- every delivery, and an upgrade could not build it without stopping the dispatchers. Triggers keep this one, and only
-- for the endpoints of customers.

-- Adds the new attempts of customers' endpoints.
create or replace function rowbell.endpoint_attempts_add() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
begin
  if exists (select from changed a
              where (select s.customer from rowbell.subscriptions s where s.id = a.subscription_id) is not null) then
    insert into rowbell.endpoint_attempts (subscription_id, failed, started_at, event_seq, attempt)
      select a.subscription_id, a.class <> 'delivered', a.started_at,
             a.event_seq + unnest(coalesce(a.batch_offsets, '{0}')), a.attempt
        from changed a
       where (select s.customer from rowbell.subscriptions s where s.id = a.subscription_id) is not null
      on conflict do nothing;
  end if;
  return null;
end $$;

-- Removes the attempts that were deleted, also those of an endpoint that is gone.
create or replace function rowbell.endpoint_attempts_remove() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
begin
  if pg_relation_size('rowbell.endpoint_attempts') > 0 then
    delete from rowbell.endpoint_attempts x
     where x.ctid = any (array(
       select (select k.ctid from rowbell.endpoint_attempts k
                where (k.subscription_id, k.failed, k.started_at, k.event_seq, k.attempt)
                      = (a.subscription_id, a.class <> 'delivered', a.started_at, a.event_seq + distance, a.attempt))
         from changed a, unnest(coalesce(a.batch_offsets, '{0}')) as distance));
  end if;
  return null;
end $$;

create or replace trigger endpoint_attempts_add after insert on rowbell.attempts_stored
  referencing new table as changed for each statement execute function rowbell.endpoint_attempts_add();
create or replace trigger endpoint_attempts_remove after delete on rowbell.attempts_stored
  referencing old table as changed for each statement execute function rowbell.endpoint_attempts_remove();

-- INTERNAL for dispatcher.
-- Notes the events of the batches that customers' endpoints were sent. A batch's id is a digest, so only this leads
-- from it to the attempts. Each element of `seqs` is an array, as text.
create or replace function rowbell.batches_note(subscription_ids int[], batch_ids text[], seqs text[]) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
begin
  insert into rowbell.endpoint_batches (sent_at, subscription_id, id, seqs)
    select distinct on (b.subscription_id, b.id) now(), b.subscription_id, b.id, b.events::bigint[]
      from unnest(subscription_ids, batch_ids, batches_note.seqs) as b (subscription_id, id, events)
     where (select s.customer from rowbell.subscriptions s where s.id = b.subscription_id) is not null
    on conflict (subscription_id, id) do update set sent_at = excluded.sent_at;
end $$;

-- Starts the list of an endpoint whose customer has changed; `was` is its previous row. The list begins empty, or, if
-- the endpoint was the application's, with the attempts of its last 1,000 jobs that have not succeeded.
create or replace function rowbell.endpoint_attempts_restart(was rowbell.subscriptions) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  delete from rowbell.endpoint_attempts x where x.subscription_id = was.id;
  delete from rowbell.former_urls f where f.subscription_id = was.id;
  insert into rowbell.endpoint_attempts (subscription_id, failed, started_at, event_seq, attempt)
    select was.id, a.class <> 'delivered', a.started_at, a.event_seq, a.attempt
      from (select w.event_seq from rowbell.jobs_waiting w
             where w.subscription_id = was.id and was.customer is null order by w.event_seq desc limit 1000) job
     cross join lateral (select * from rowbell.attempts_of(job.event_seq) t where t.subscription_id = was.id offset 0) a
    on conflict do nothing;
end $$;

-- Returns the id of an attempt, which is also the cursor of a list: its time in microseconds, its seq and its number.
create or replace function rowbell.endpoint_attempt_id(entry rowbell.endpoint_attempts) returns text
language sql stable
return concat_ws('-', (extract(epoch from (entry).started_at) * 1000000)::bigint, (entry).event_seq, (entry).attempt);

-- Returns the parts of such an id, or no row if it is none.
create or replace function rowbell.endpoint_attempt_parts(id text)
returns table (started_at timestamptz, event_seq bigint, attempt int)
language sql stable
begin atomic
  select timestamptz 'epoch' + part[1]::bigint * interval '1 microsecond', part[2]::bigint, part[3]::int
    from regexp_matches(id collate "C", '^([0-9]{1,16})-([0-9]{1,18})-([0-9]{1,5})$') as part;
end;
