-- The walks of an erasure through the events: one counts, and the others erase.
--
-- They go from the newest event to the oldest. Cancelling a job releases the later ones of its subject, which would
-- otherwise be sent with their values.

-- Returns the next events of an erasure from the seq `lowest` on, at most `most`.
--   reached     the seq that it has reached with them; NULL at the end of the walk
--   has_events  also true if they are erased already
--   unscoped    the events that it has passed because they have no scope
create or replace function rowbell.erasure_next_events(
  erasure rowbell.erasure, lowest bigint, most int,
  out seqs bigint[], out reached bigint, out has_events boolean, out unscoped bigint[])
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most_read constant int := 10000;
  before    constant bigint := coalesce(erasure.before_seq, 9223372036854775807);
  -- NULL if all events must be read.
  indexed   constant bigint[] := (
    select given || encoded
      from rowbell.subject_seqs(erasure.subject) as given, rowbell.subject_seqs(erasure.row_subject) as encoded
     where (given, encoded) is not null);
begin
  with looked as materialized (
    (select e.seq, e.scope, e.subject from rowbell.events e
      where indexed is null and e.seq >= lowest and e.seq < before order by e.seq desc limit most_read)
    union all
    select e.seq, e.scope, e.subject from rowbell.events e
     where indexed is not null and e.seq = any (indexed) and (e.seq >= lowest and e.seq < before) is true),
  named as materialized (
    select l.seq, coalesce(rowbell.scope_tenant(l.scope), '*') as tenant from looked l
     where erasure.subject is null or l.subject in (erasure.subject, erasure.row_subject))
  select array(select n.seq from named n where (n.tenant <> erasure.scope) is not true order by n.seq desc limit most),
         array(select n.seq from named n where n.tenant = '*' and erasure.scope is not null),
         (select min(l.seq) from looked l having count(*) = most_read)
    into seqs, unscoped, reached;
  reached := coalesce(seqs[most], reached);
  has_events := seqs <> '{}';
  seqs := rowbell.events_unerased(seqs);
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

-- Counts some events.
create or replace function rowbell.erase_count(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  step constant record := rowbell.erasure_next_events(erasure, 0, 2000);
begin
  erasure := rowbell.erasure_counted(erasure, step.seqs);
  erasure.has_events := erasure.has_events or step.has_events;
  erasure.lowest_seq := least(erasure.lowest_seq, step.seqs[1]);
  erasure.unscoped := array(
    select unnest(erasure.unscoped) union select rowbell.stored_value_names(step.unscoped) order by 1);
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
