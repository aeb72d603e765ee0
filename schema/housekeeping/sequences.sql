-- Repairs sequences that are behind their tables. Logical replication does not copy sequences, and a data-only dump may omit them.
-- Inserts then fail with duplicate keys, and so do the application's writes.

-- The sequences whose next value is already in use. An event's seq can outlive the event in attempts and in the stream log, whose
-- newest entry is never pruned.
create or replace function rowbell.sequences_behind() returns table (sequence regclass, next bigint, highest bigint)
language plpgsql volatile set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
begin
  return query
  select v.sequence, v.next, v.highest
    from (select 'rowbell.events_seq_seq'::regclass, q.last_value + q.is_called::int,
                 greatest((select e.seq from rowbell.events e order by e.seq desc limit 1),
                          (select max(a.event_seq) from rowbell.attempts a
                            where a.stored_seq >= (select s.event_seq - s.event_seq % :ATTEMPT_BLOCK from rowbell.attempts_stored s
                                                    order by s.event_seq desc limit 1)),
                          (select max(few.event_seq) from (select l.event_seq from rowbell.stream_log l where l.stream_id = 1
                                                            order by l.position desc limit 1000) few))
            from rowbell.events_seq_seq q
          union all
          select 'rowbell.event_types_id_seq', q.last_value + q.is_called::int, (select max(t.id) from rowbell.event_types t) from rowbell.event_types_id_seq q
          union all
          select 'rowbell.subscriptions_id_seq', q.last_value + q.is_called::int, (select s.id from rowbell.subscriptions s order by s.id desc limit 1)
            from rowbell.subscriptions_id_seq q
          union all
          select 'rowbell.published_id_seq', q.last_value + q.is_called::int, (select max(p.id) from rowbell.published p) from rowbell.published_id_seq q
          union all
          select 'rowbell.stream_keys_id_seq', q.last_value + q.is_called::int, (select max(k.id) from rowbell.stream_keys k) from rowbell.stream_keys_id_seq q)
      as v(sequence, next, highest)
   where v.next <= v.highest;
end $$;

-- PUBLIC for everybody.
-- Raises each sequence of Rowbell above the values that its table holds.
-- It leaves a margin for concurrent inserts, and returns the raised ones. It is safe at any time: it
-- never lowers a sequence and leaves correct ones unchanged.
create or replace function rowbell.raise_sequences() returns table (sequence regclass, next bigint)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  if not exists (select from rowbell.sequences_behind()) then
    return;
  end if;
  perform from rowbell.installation for update;   -- one at a time
  return query
    select b.sequence, setval(b.sequence, b.highest + case b.sequence when 'rowbell.events_seq_seq'::regclass then 1000000 else 1000 end) + 1
      from rowbell.sequences_behind() b;
end $$;
