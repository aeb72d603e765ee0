-- Erases the values of a scope, a subject or a person, step by step. erase_phases.sql lists the phases.

-- Does the next step of an erasure, and returns the erasure after it. Dispatchers end the jobs of many tenants in one
-- statement, which may wait for this step. So a step that would wait for a lock itself is undone, and tried again.
create or replace function rowbell.erase_step(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp set lock_timeout = '100ms'
set enable_seqscan = off set enable_bitmapscan = off set enable_hashjoin = off set enable_mergejoin = off
set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  after rowbell.erasure;
begin
  perform rowbell.refuse('rowbell.erase_events', 'this transaction lacks the text')
    where erasure.has_text and rowbell.erased_texts() = '{}';
  if erasure.waiting_since is not null then
    perform pg_sleep(0.1);
  end if;
  after := case erasure.phases[1]
    when 'builders' then rowbell.erase_await_builders(erasure)
    when 'search' then rowbell.erase_search_copies(erasure)
    when 'count' then rowbell.erase_count(erasure)
    when 'related' then rowbell.erase_find_related(erasure)
    when 'confirm' then rowbell.erase_confirm(erasure)
    when 'copies' then rowbell.erase_copies(erasure)
    when 'events' then rowbell.erase_some(erasure, coalesce(erasure.lowest_seq, 9223372036854775807))
    -- A builder's transaction may have begun before the erasure.
    when 'recent' then rowbell.erase_some(erasure, rowbell.seq_before(erasure.began_at - interval '1 minute'))
    when 'captured' then rowbell.erase_builders_values(erasure)
    when 'answers' then rowbell.erase_old_answers(erasure)
    when 'end' then rowbell.erase_end(erasure) end;
  after.waiting_since := null;
  return after;
exception when lock_not_available or deadlock_detected then
  erasure.waiting_since := coalesce(erasure.waiting_since, clock_timestamp());
  if clock_timestamp() > erasure.waiting_since + interval '2 minutes' then
    raise exception 'rowbell.erase_events: another transaction has used these events or their jobs for two minutes: %',
      sqlerrm using errcode = 'lock_not_available', hint = 'Erase again when it has ended.';
  end if;
  return erasure;
end $$;

-- PUBLIC
-- Erases the values, data, objects, context and answers of the events of a scope or a subject, and cancels their open
-- jobs. It needs the rights of the schema's owner. It commits after each step, so it cannot be called inside a
-- transaction. A procedure that commits cannot pin its search_path, so every name is qualified.
create or replace procedure rowbell.erase_events(
  scope text default null, subject text default null, force boolean default false, dry_run boolean default false,
  inout result jsonb default null)
language plpgsql as $$
declare
  erasure rowbell.erasure := rowbell.erasure_new(scope, subject, force);
begin
  while erasure.phases[1] is not null and (dry_run and erasure.phases[1] operator(pg_catalog.=) 'confirm') is not true
  loop
    commit;
    set transaction isolation level read committed;
    begin
      erasure := rowbell.erase_step(erasure);
    exception when others or query_canceled then
      if pg_catalog.array_position(erasure.phases, 'confirm') is null then
        raise warning 'rowbell.erase_events: the erasure is incomplete, so call it again';
      end if;
      raise;
    end;
  end loop;
  result := rowbell.erasure_report(erasure);
end $$;
