-- An erased event (erasure/erase.sql) has only its address left, so nobody may send it again. Its cancelled jobs have
-- the class `erased`.

-- INTERNAL for operator.
-- Returns when an event was erased, or NULL if it was not.
create or replace function rowbell.erased_at(seq bigint) returns timestamptz
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  return (select x.erased_at from rowbell.erased_events x where x.event_seq = seq);
end $$;

-- Returns those of these seqs whose events are not erased, in ascending order.
create or replace function rowbell.events_unerased(seqs bigint[]) returns bigint[]
language plpgsql stable set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  return array(select unnest(seqs)
               except select x.event_seq from rowbell.erased_events x where x.event_seq = any (seqs) order by 1);
end $$;

-- Raises an error if an event is erased.
create or replace function rowbell.refuse_erased(called text, seq bigint) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if rowbell.erased_at(seq) is not null then
    raise exception '%: event % was erased, so it cannot be sent again', called, seq
      using errcode = 'object_not_in_prerequisite_state';
  end if;
end $$;
