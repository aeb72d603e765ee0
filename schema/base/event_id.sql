-- INTERNAL for everybody. It only computes.
-- An event's public id: a UUIDv7 (RFC 9562) made of occurred_at and seq. A pure function, so there is no column and no
-- second index: 48 bits of milliseconds, version, microseconds within the millisecond, variant, 62 bits of seq.
-- Floating point is several times cheaper than numeric, and exact to the microsecond until 2106. Bytes are cheaper than padded text.
create or replace function rowbell.event_id(occurred_at timestamptz, seq bigint) returns uuid
language sql immutable strict parallel safe
return encode(int8send(((date_part('epoch', occurred_at - timestamptz 'epoch') * 1000000)::bigint / 1000 << 16) | x'7000'::int
                       | (date_part('epoch', occurred_at - timestamptz 'epoch') * 1000000)::bigint % 1000)
              || int8send(seq | '-9223372036854775808'::bigint), 'hex')::uuid;

-- PUBLIC for everybody.
-- The seq inside an id; NULL when it is not one of ours.
create or replace function rowbell.event_seq(id uuid) returns bigint
language sql immutable strict parallel safe
return case when substr(id::text, 15, 1) = '7' and substr(id::text, 20, 1) in ('8', '9', 'a', 'b')
  then (('x' || replace(substr(id::text, 20), '-', ''))::bit(64)::bigint & 4611686018427387903) end;

-- PUBLIC for everybody.
-- The id of this installation. Two databases can make the same event id, but not with the same source. Receipts show it too.
create or replace function rowbell.source() returns text
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $$
begin
  return (select i.id from rowbell.installation i limit 1);
end $$;

-- INTERNAL for operator.
-- Returns a seq below all events of transactions that began at the given time or later. An event takes its seq before its
-- occurred_at, so an event with an earlier time took its seq earlier, unless the clock was set back. A late occurred_at only makes
-- the result lower. If times rise with seq, the result is at most 200 too low.
-- It searches events_pkey backwards in doubling steps, and then bisects. A probe among the old seqs would read the entries of all
-- pruned events that vacuum has not removed yet.
-- The plan is generic, because planning each probe would read the end of the index again, including its dead entries.
create or replace function rowbell.seq_before(moment timestamptz) returns bigint
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
declare
  low   bigint := 0;
  high  bigint := coalesce(pg_sequence_last_value('rowbell.events_seq_seq'), 0) + 1;
  step  bigint := 100;
  probe record;
begin
  while high - low > 200 loop
    step := least(2 * step, (high - low) / 2);
    select e.seq, e.occurred_at into probe from rowbell.events e
     where e.seq >= high - step and e.seq < high order by e.seq limit 1;
    if probe.occurred_at < moment then
      low := probe.seq;
    else
      high := high - step;
    end if;
  end loop;
  return low;
end $$;
