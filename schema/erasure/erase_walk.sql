-- The walks of an erasure through the events: one counts, and the others erase.
--
-- They go from the newest event to the oldest. Cancelling a job releases the later ones of its subject, which would
-- otherwise be sent with their values.

-- Returns the next events of an erasure, at most `most`, and the seq that it has reached with them. That seq is NULL at
-- the end of the walk. `has_events` also counts the events that are erased already.
create or replace function rowbell.erasure_next_events(
  erasure rowbell.erasure, lowest bigint, most int, out seqs bigint[], out reached bigint, out has_events boolean)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most_read constant int := 10000;
  before    constant bigint := coalesce(erasure.before_seq, 9223372036854775807);
begin
  reached := (select e.seq from rowbell.events e
               where e.seq >= lowest and e.seq < before order by e.seq desc offset most_read limit 1);
  seqs := array(
    select e.seq from rowbell.events e
     where e.seq >= coalesce(reached, lowest) and e.seq < before
       and (erasure.scope is null or rowbell.scope_tenant(e.scope) = erasure.scope)
       and (erasure.subject is null or e.subject in (erasure.subject, erasure.row_subject))
     order by e.seq desc limit most);
  reached := coalesce(seqs[most], reached);
  has_events := seqs <> '{}';
  seqs := rowbell.events_unerased(seqs);
end $$;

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

-- Adds these events and their open jobs to the counts of an erasure.
create or replace function rowbell.erasure_counted(erasure rowbell.erasure, seqs bigint[]) returns rowbell.erasure
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most_named constant int := 3;
  open       record;
begin
  select count(*) as jobs, count(*) filter (where j.state = 'running') as running,
         array_agg(format('%s %s (%s)', (j.target).name, j.seq, j.state) order by j.seq desc, (j.target).name)
           filter (where j.is_delete) as deletes
    into open from rowbell.erasure_jobs(seqs, rowbell.erasure_spared(erasure)) j where j.state <> 'cancelled';
  erasure.events := erasure.events + cardinality(seqs);
  erasure.jobs := erasure.jobs + open.jobs;
  erasure.running := erasure.running + open.running;
  erasure.deletes := erasure.deletes + coalesce(cardinality(open.deletes), 0);
  erasure.named_deletes := (erasure.named_deletes || open.deletes)[:most_named];
  erasure.tenants := array(
    select unnest(erasure.tenants)
    union
    select tenant from rowbell.events e cross join rowbell.scope_tenant(e.scope) as tenant
     where e.seq = any (seqs) and tenant <> '*'
     order by 1 limit most_named);
  return erasure;
end $$;

-- Raises an error if what an erasure has counted forbids it.
create or replace function rowbell.erasure_check(erasure rowbell.erasure) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if cardinality(erasure.tenants) > 1 then
    raise exception 'rowbell.erase_events: the subject % has events in several scopes, such as %',
      quote_literal(erasure.subject), (select string_agg(quote_literal(t), ', ') from unnest(erasure.tenants) as t)
      using errcode = 'invalid_parameter_value', hint = 'Also give the scope.';
  elsif erasure.deletes > 0 and not erasure.is_forced then
    raise exception 'rowbell.erase_events: receivers should forget too, but % yet to deliver a delete: %',
      case erasure.deletes when 1 then '1 job has' else erasure.deletes || ' jobs have' end,
      array_to_string(erasure.named_deletes, ', ')
        || case when erasure.deletes > cardinality(erasure.named_deletes) then ' and more' else '' end
      using errcode = 'object_not_in_prerequisite_state',
            hint = 'Wait or repair: see rowbell job list. Cancel a lost receiver''s jobs with rowbell job cancel, '
                   'or all with --force (force => true in SQL).';
  end if;
end $$;

-- Names the values of the events without a scope in a range of seqs, which an erasure of a scope cannot attribute:
-- `lines.sku` for a column, `lines (context)`, the type of a recorded or an object event, and `rowbell.*` for alerts.
create or replace function rowbell.erasure_unscoped(erasure rowbell.erasure, lowest bigint) returns setof text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select unnest(case when table_name is not null
                         then array(select table_name || '.' || unnest(k.names)
                                    union all
                                    select table_name || ' (context)' where k.has_context)
                       when t.type ^@ 'rowbell.' then '{rowbell.*}'
                       when k.has_data then array[t.type] end)
      from (select distinct e.type_id, e.op, rowbell.values_names(v.stored) as names,
                   case when rowbell.event_kind(e) = 'backfill' then e.data ->> 'table' end as read_table,
                   (v.stored).context is not null as has_context,
                   e.data <> '{}' and rowbell.erased_at(e.seq) is null or (v.stored).context is not null as has_data
              from rowbell.events e left join lateral (
                select x from rowbell.event_values x where x.event_seq = e.seq offset 0) as v (stored) on true
             where e.seq >= lowest and e.seq < coalesce(erasure.before_seq, 9223372036854775807)
               and coalesce(rowbell.scope_tenant(e.scope), '*') = '*'
               and (erasure.subject is null or e.subject in (erasure.subject, erasure.row_subject))) k
     cross join lateral (select y.type from rowbell.event_types y where y.id = k.type_id offset 0) t
     cross join coalesce(rowbell.event_table(t.type, k.op), k.read_table) as table_name;
end $$;

-- Counts some events.
create or replace function rowbell.erase_count(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  step constant record := rowbell.erasure_next_events(erasure, 0, 2000);
begin
  erasure := rowbell.erasure_counted(erasure, step.seqs);
  erasure.has_events := erasure.has_events or step.has_events;
  erasure.lowest_seq := least(erasure.lowest_seq, step.seqs[1]);
  if erasure.scope is not null then
    erasure.unscoped := array(select unnest(erasure.unscoped)
                              union select rowbell.erasure_unscoped(erasure, coalesce(step.reached, 0)) order by 1);
  end if;
  erasure.before_seq := step.reached;
  if step.reached is not null then
    return erasure;
  elsif erasure.has_events is not true then
    raise warning 'rowbell.erase_events: no stored event has %. Check the spelling with rowbell event list',
      concat_ws(' and ', 'the subject ' || quote_literal(erasure.subject),
                'the scope ' || quote_literal(erasure.scope));
  end if;
  perform rowbell.erasure_check(erasure);
  return rowbell.erasure_next_phase(erasure);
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

-- Erases some events from the seq `lowest` on. The data of a row event, an object event or one of Rowbell's own is only
-- an address, and stays.
create or replace function rowbell.erase_some(erasure rowbell.erasure, lowest bigint) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  step constant record := rowbell.erasure_next_events(erasure, lowest, 200);
begin
  -- Relays skip these rows from here on. A replay or a retry waits for them, and then finds them erased.
  update rowbell.events e
     set last_error = null,
         data = case when rowbell.event_kind(e) <> 'domain' or exists (select from rowbell.event_sources(e.seq))
                          or (select t.type ^@ 'rowbell.' from rowbell.event_types t where t.id = e.type_id)
                     then e.data else '{}' end
   where e.seq = any (step.seqs);
  if found then
    erasure := rowbell.erasure_counted(erasure, step.seqs);
    perform rowbell.erasure_check(erasure);   -- the application may have written since the count
    perform rowbell.erase_jobs(step.seqs, rowbell.erasure_spared(erasure));
    perform rowbell.erase_answers(step.seqs);
    delete from rowbell.event_values v where v.event_seq = any (step.seqs);
    insert into rowbell.erased_events (event_seq) select unnest(step.seqs) on conflict do nothing;
  end if;
  erasure.before_seq := step.reached;
  return case when step.reached is null then rowbell.erasure_next_phase(erasure) else erasure end;
end $$;
