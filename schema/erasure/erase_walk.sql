-- The walks of an erasure through the events: one counts, and the others erase.
--
-- They go from the newest event to the oldest. Cancelling a job releases the later ones of its subject, which would
-- otherwise be sent with their values.

-- Returns the next events of an erasure from the seq `lowest` on, at most `most`.
--   reached     the seq that it has reached with them; NULL at the end of the walk
--   has_events  also true if they are erased already
--   unscoped    the events that it has passed because they have no scope; they count towards `most`
create or replace function rowbell.erasure_next_events(
  erasure rowbell.erasure, lowest bigint, most int,
  out seqs bigint[], out reached bigint, out has_events boolean, out unscoped bigint[])
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most_read constant int := case when erasure.has_text then 2000 else 10000 end;
  before    constant bigint := coalesce(erasure.before_seq, 9223372036854775807);
  -- NULL if all events must be read.
  indexed   constant bigint[] := (
    select given || encoded
      from rowbell.subject_seqs(erasure.subject) as given, rowbell.subject_seqs(erasure.row_subject) as encoded
     where (given, encoded) is not null);
begin
  -- Only one branch has rows, so they come in its order, and none is searched after the limit.
  with named as materialized (
    select l.seq, l.tenant = '*' and erasure.scope is not null as is_unscoped
      from (select k.*, coalesce(rowbell.scope_tenant(k.scope), '*') as tenant from (
              (select e.seq, e.scope, e.subject from rowbell.events e
                where indexed is null and e.seq >= lowest and e.seq < before order by e.seq desc limit most_read)
              union all
              (select e.seq, e.scope, e.subject from rowbell.events e
                where indexed is not null and e.seq = any (indexed) and (e.seq >= lowest and e.seq < before) is true
                order by e.seq desc offset 0)) k offset 0) l
     where case when (erasure.scope is null or l.tenant in (erasure.scope, '*'))
                     and (erasure.subject is null or l.subject in (erasure.subject, erasure.row_subject))
                then not erasure.has_text
                     or (select rowbell.has_erased_text(rowbell.event_contents(e))
                           from rowbell.events e where e.seq = l.seq) end
     limit most)
  select array(select n.seq from named n where not n.is_unscoped), array(select n.seq from named n where n.is_unscoped),
         coalesce((select min(n.seq) from named n having count(*) = most),
                  (select e.seq from rowbell.events e where indexed is null and e.seq >= lowest and e.seq < before
                    order by e.seq desc offset most_read - 1 limit 1))
    into seqs, unscoped, reached;
  has_events := seqs <> '{}';
  seqs := rowbell.events_unerased(seqs);
end $$;

-- Adds these events and their open jobs to the counts of an erasure. It waits for the protected jobs that are under
-- way: those of a subject's last state, and with a text all.
create or replace function rowbell.erasure_counted(erasure rowbell.erasure, seqs bigint[]) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  most_named constant int := 3;
  open       record;
begin
  select count(*) as jobs, count(*) filter (where j.state = 'running') as running,
         count(*) filter (where j.is_delete) as deletes, count(*) filter (where j.is_newest) as newest,
         array_agg(distinct j.subscription_id) filter (where j.is_newest) as stale,
         array_agg(format('%s %s (%s)', j.name, j.seq, j.state) order by j.seq desc, j.name)
           filter (where j.is_newest or erasure.has_text) as protected,
         bool_or((j.is_newest or erasure.has_text) and j.state in ('pending', 'ready', 'running')) as are_under_way
    into open from rowbell.erasure_open_jobs(erasure, seqs) j;
  perform rowbell.erasure_wait(erasure) where open.are_under_way;
  erasure.events := erasure.events + cardinality(seqs);
  erasure.jobs := erasure.jobs + open.jobs;
  erasure.running := erasure.running + open.running;
  erasure.deletes := erasure.deletes + open.deletes;
  erasure.newest := erasure.newest + open.newest;
  erasure.named_jobs := (erasure.named_jobs || open.protected)[:most_named];
  erasure.stale := array(select distinct unnest(erasure.stale || open.stale));
  with counted as materialized (
    select e.type_id, rowbell.scope_tenant(e.scope) as tenant, count(*) as events
      from rowbell.events e where e.seq = any (seqs) group by 1, 2)
  select array(select unnest(erasure.tenants) union select c.tenant from counted c where c.tenant <> '*'
                order by 1 limit most_named),
         erasure.groups || coalesce((
           select jsonb_object_agg(k, c.events + coalesce((erasure.groups -> k)::bigint, 0))
             from counted c cross join cast(jsonb_build_array(c.type_id, c.tenant) as text) as k), '{}')
    into erasure.tenants, erasure.groups;
  return erasure;
end $$;

-- Raises an error if what an erasure has counted forbids it.
create or replace function rowbell.erasure_check(erasure rowbell.erasure) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  protected constant bigint := case when erasure.has_text then erasure.jobs else erasure.newest end;
begin
  if cardinality(erasure.tenants) > 1 and not erasure.has_text then
    raise exception 'rowbell.erase_events: the subject % has events in several scopes, such as %',
      quote_literal(erasure.subject), (select string_agg(quote_literal(t), ', ') from unnest(erasure.tenants) as t)
      using errcode = 'invalid_parameter_value', hint = 'Also give the scope.';
  elsif protected > 0 and not erasure.is_forced then
    raise exception 'rowbell.erase_events: receivers should forget too, but % yet to deliver %: %',
      case protected when 1 then '1 job has' else protected || ' jobs have' end,
      case when erasure.has_text then 'an event with this text' when erasure.deletes = protected then 'a delete'
           else 'a last state' end,
      array_to_string(erasure.named_jobs, ', ')
        || case when protected > cardinality(erasure.named_jobs) then ' and more' else '' end
      using errcode = 'object_not_in_prerequisite_state',
            hint = 'Wait or repair: see rowbell job list. Cancel a lost receiver''s jobs with rowbell job cancel, '
                   'or all with --force (force => true in SQL).';
  end if;
end $$;

-- Counts some events. At the end, it warns of what has selected none, also of one text among several.
create or replace function rowbell.erase_count(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  step    constant record := rowbell.erasure_next_events(erasure, 0, 2000);
  texts   constant int := case when erasure.has_text then cardinality(rowbell.erased_texts()) end;
  matches int[];
  unfound int[];
begin
  if erasure.has_text then
    erasure := rowbell.erasure_noting_names(erasure, coalesce(step.reached, 0), step.seqs);
    matches := array(select unnest(rowbell.erased_texts_in(rowbell.event_contents(e)))
                       from rowbell.events e where e.seq = any (step.seqs));
    erasure.text_events := array(
      select coalesce(erasure.text_events[nth], 0) + cardinality(array_positions(matches, nth))
        from generate_series(1, texts) as nth);
    unfound := case when texts > 1 then array_positions(erasure.text_events, 0) end;
  end if;
  erasure := rowbell.erasure_noting_unscoped(rowbell.erasure_counted(erasure, step.seqs), step.unscoped);
  erasure.has_events := erasure.has_events or step.has_events;
  erasure.lowest_seq := least(erasure.lowest_seq, step.seqs[1]);
  erasure.before_seq := step.reached;
  if step.reached is not null then
    return erasure;
  elsif erasure.has_events is not true or unfound <> '{}' then
    raise warning 'rowbell.erase_events: no stored event has %. Check the spelling%',
      concat_ws(' and ', case when texts > 1 then format('text %s of the %s', array_to_string(unfound, ' or '), texts)
                              when erasure.has_text then 'this text' end,
                'the subject ' || quote_literal(erasure.subject), 'the scope ' || quote_literal(erasure.scope)),
      case when not erasure.has_text then ' with rowbell event list'
           when exists (select from unnest(unfound) as nth
                         where not rowbell.texts_suffice((rowbell.erased_texts())[nth:nth]))
             then '. A short text counts only beside another' else '' end;
  end if;
  perform rowbell.erasure_check(erasure);
  return rowbell.erasure_next_phase(erasure);
end $$;

-- Erases some events from the seq `lowest` on. The data of a row event, an object event or one of Rowbell's own is only
-- an address, and stays. But an alert that was found by a text has quoted an error.
create or replace function rowbell.erase_some(erasure rowbell.erasure, lowest bigint) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  step constant record := rowbell.erasure_next_events(erasure, lowest, 200);
begin
  -- Relays skip these rows from here on. A replay or a retry waits for them, and then finds them erased.
  update rowbell.events e
     set last_error = null,
         data = case when rowbell.event_kind(e) <> 'domain' or exists (select from rowbell.event_sources(e.seq))
                          or (select t.type ^@ case when erasure.has_text then 'rowbell.index.' else 'rowbell.' end
                                from rowbell.event_types t where t.id = e.type_id)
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
