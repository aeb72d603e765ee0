-- Erases what receivers and workers have said about events, because it may quote them. An attempt keeps its times, its
-- class, its code and its status.

-- Erases the texts of these rows of attempts_stored, and their shared answers. A row or an answer that also stands for
-- other events has only one text, which may quote any of them.
create or replace function rowbell.erase_attempts(places tid[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  -- These errors are about the connection.
  harmless constant text[] := '{dns,connect,tls,timeout,lost,egress_denied}'::text[];
begin
  delete from rowbell.shared_answers s using rowbell.attempts_stored a
   where a.ctid = any (places) and (s.started_at, s.subscription_id) = (a.started_at, a.subscription_id)
     and not s.guarded and s.seqs && array(select a.event_seq + unnest(coalesce(a.batch_offsets, '{0}')));
  update rowbell.subscription_state h set last_error = 'erased' from rowbell.attempts_stored a
   where a.ctid = any (places) and (h.subscription_id, h.last_error) = (a.subscription_id, a.error)
     and a.class <> all (harmless) and a.error <> 'erased';
  update rowbell.attempts_stored a
     set response_head = null,
         error = case when a.error is null or a.class = any (harmless) then a.error else 'erased' end
   where a.ctid = any (places)
     and (a.response_head is not null or a.class <> all (harmless) and a.error <> 'erased');
end $$;

-- Erases the answers of these events. A worker can fail several jobs of one fetch with one message, which each of them
-- then has. Only their time finds the others, so this reads the BRIN index.
create or replace function rowbell.erase_answers(seqs bigint[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp set enable_bitmapscan = on as $$
#variable_conflict use_variable
declare
  places  tid[];
  failure record;
begin
  places := array(
    select distinct a.ctid from unnest(seqs) as seq cross join lateral (
      select k.ctid from rowbell.attempts_stored k
       where k.event_seq = any (array[seq, seq - seq % :ATTEMPT_BLOCK])
         and seq - k.event_seq = any (coalesce(k.batch_offsets, '{0}')) offset 0) a);
  for failure in
      select distinct a.subscription_id, a.started_at, a.error, a.withheld,
             (select k.answer from rowbell.answers k
               where (k.event_seq, k.subscription_id, k.started_at) = (a.event_seq, a.subscription_id, a.started_at))
        from rowbell.attempts_stored a where a.ctid = any (places) and a.class = 'failed' loop
    with alike as materialized (
      select a.ctid, a.event_seq from rowbell.attempts_stored a
       where a.started_at = failure.started_at
         and (a.subscription_id = failure.subscription_id and a.error = failure.error) is true),
    kept as (
      delete from rowbell.answers k
       where k.event_seq = any (array(select l.event_seq from alike l))
         and (k.subscription_id, k.started_at, k.answer)
           = (failure.subscription_id, failure.started_at, failure.answer))
    select places || array(select l.ctid from alike l where failure.withheld is not true) into places;
  end loop;
  delete from rowbell.shared_answers s using rowbell.answers a
   where a.event_seq = any (seqs) and (s.started_at, s.subscription_id) = (a.started_at, a.subscription_id)
     and s.guarded and a.event_seq = any (s.seqs);
  delete from rowbell.answers a where a.event_seq = any (seqs);
  perform rowbell.erase_attempts(places);
end $$;

-- True unless an attempt is known to be another tenant's. Attempts are kept longer than events.
create or replace function rowbell.attempt_may_be_of(tenant text, subscription int, of_seq bigint) returns boolean
language sql stable
return (tenant <> coalesce(
          (select s.scope from rowbell.subscriptions s where s.id = subscription),
          (select rowbell.scope_tenant(e.scope) from rowbell.events e where e.seq = of_seq))) is not true;

-- Erases the answers that have the text, for the events from `lowest` to below `before`. A receiver can quote what it
-- has fetched itself, so the event need not have the text. A batch's answer may be any tenant's.
create or replace function rowbell.erase_answers_with_text(tenant text, lowest bigint, before bigint) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  with gone as (
    delete from rowbell.answers k
     where k.event_seq >= lowest and k.event_seq < before and rowbell.has_erased_text(to_jsonb(rowbell.answer_text(k)))
       and rowbell.attempt_may_be_of(tenant, k.subscription_id, case when k.answer is not null then k.event_seq end)
    returning k.*)
  delete from rowbell.shared_answers s using gone g
   where (s.started_at, s.subscription_id) = (g.started_at, g.subscription_id) and s.guarded
     and g.event_seq = any (s.seqs);
  perform rowbell.erase_attempts(array(
    select a.ctid from rowbell.attempts_stored a
     where a.event_seq >= lowest and a.event_seq < before
       and case when rowbell.has_erased_text(jsonb_build_array(a.error, a.response_head, array(
                       select s.answer from rowbell.shared_answers s
                        where (s.started_at, s.subscription_id) = (a.started_at, a.subscription_id) and not s.guarded)))
                then rowbell.attempt_may_be_of(tenant, a.subscription_id,
                                               case when a.batch_offsets is null then a.event_seq end) end));
end $$;

-- Erases some answers that no selected event leads to: those that have the text, or else those of the scope's own
-- subscriptions. Only the subscription tells whose an attempt is after its event was pruned.
create or replace function rowbell.erase_old_answers(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  most   constant int := 5000;
  own    constant int[] := array(select s.id from rowbell.subscriptions s where s.scope = erasure.scope);
  before constant bigint := coalesce(erasure.before_seq, 9223372036854775807);
begin
  if own = '{}' and not erasure.has_text or erasure.subject is not null then
    return rowbell.erasure_next_phase(erasure);
  end if;
  erasure.before_seq := (select a.event_seq from rowbell.attempts_stored a
                          where a.event_seq < before order by a.event_seq desc offset most limit 1);
  if erasure.has_text then
    perform rowbell.erase_answers_with_text(erasure.scope, coalesce(erasure.before_seq, 0), before);
  else
    perform rowbell.erase_attempts(array(
      select a.ctid from rowbell.attempts_stored a
       where a.event_seq >= coalesce(erasure.before_seq, 0) and a.event_seq < before
         and a.subscription_id = any (own)));
  end if;
  return case when erasure.before_seq is null then rowbell.erasure_next_phase(erasure) else erasure end;
end $$;
