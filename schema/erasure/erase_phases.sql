-- The phases of an erasure (docs/operations/erasing.md). Each step is a short transaction that takes and returns a
-- rowbell.erasure. The database only notes that it has begun.
--
--   builders  waits for the changes that builders have yet to read, or abandons their roots (erase_trackers.sql)
--   search    with a text: finds it in the copies of trackers
--   count     counts the events and their jobs, and refuses what must be refused (erase_walk.sql, erase_names.sql)
--   related   with a subject: finds the types whose objects may have its values (erase_related.sql)
--   confirm   nothing has changed so far, so a dry run ends here, and the command asks
--   builders, search  again, because the answer may have taken long
--   copies    deletes the copies of abandoned roots
--   events    erases the events, and cancels their jobs
--   recent    the same for the objects that builders have recorded meanwhile
--   captured  drops the values that only builders needed from the other events (erase_captured.sql)
--   answers   erases the answers to events that are already pruned, or that have the text (erase_answers.sql)
--   end       removes the note

-- Returns the published table that a subject begins with, or NULL.
create or replace function rowbell.subject_table(subject text) returns text
language sql stable
return (select root from rowbell.published p cross join rowbell.published_subject(p) as root
         where subject ^@ (root || '/') order by length(root) desc limit 1);

-- Returns a subject as the events of its row have it: users/ann%40example.com for users/ann@example.com.
create or replace function rowbell.subject_encoded(subject text) returns text
language sql stable
return coalesce((
  select root || '/' || string_agg(case when k.part ~ '^([A-Za-z0-9._~-]|%[0-9A-F]{2})*$' then k.part
                                        else rowbell.percent_encode(k.part) end, '/' order by k.place)
    from rowbell.subject_table(subject) as root
   cross join string_to_table(substr(subject, length(root) + 2), '/') with ordinality as k (part, place)
   group by root), subject);

-- Returns an erasure that has counted nothing, and knows the changes up to now. Those that are under way get two
-- seconds to arrive, because an application may erase right after its commit.
create or replace function rowbell.erasure_afresh(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return jsonb_populate_record(erasure, jsonb_build_object(
    'patient_until', clock_timestamp() + interval '2 seconds',
    'known_seq', coalesce(pg_sequence_last_value('rowbell.events_seq_seq'), 0),
    'events', 0, 'jobs', 0, 'running', 0, 'deletes', 0, 'newest', 0, 'groups', '{}'::jsonb, 'named_jobs', null,
    'stale', '{}', 'holders', '{}', 'abandoned', '{}'));
end $$;

-- Undoes the step while the erasure is patient, so that it is tried again (rowbell.erase_step).
create or replace function rowbell.erasure_wait(erasure rowbell.erasure) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if clock_timestamp() < erasure.patient_until then
    raise exception 'a change is under way' using errcode = 'lock_not_available';
  end if;
end $$;

-- Checks the arguments of rowbell.erase_events, and returns the erasure before its first step. With has_text, it
-- selects only the events that have a text of rowbell.erasure_hold.
create or replace function rowbell.erasure_new(scope text, subject text, force boolean, has_text boolean default false)
returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  checks constant text[] := case when has_text then '{builders,search}'::text[] else '{builders}' end;
begin
  perform rowbell.refuse('rowbell.erase_events', case
    when scope is null and subject is null and not has_text then 'give a scope, a subject, or both'
    when scope = '' or subject = '' then 'the scope and the subject must not be empty'
    when scope = '*' or right(subject, 1) = '*' then 'it takes no pattern with *: name one scope or one subject' end);
  return rowbell.erasure_afresh(jsonb_populate_record(null::rowbell.erasure, jsonb_build_object(
    'scope', rowbell.scope_of(scope), 'subject', subject, 'row_subject', rowbell.subject_encoded(subject),
    'is_forced', force is true, 'has_text', has_text, 'began_at', now(), 'unscoped', '{}', 'unbuilt', '{}',
    'keyed', '{}', 'text_events', '{}',
    'phases', checks || '{count}' || case when subject is not null then '{related}'::text[] end
              || '{confirm}' || checks || '{copies,events,recent,captured,answers,end}')));
end $$;

-- Returns the one tenant that an erasure is about, or NULL if that is not known.
create or replace function rowbell.erasure_tenant(erasure rowbell.erasure) returns text
language sql immutable
return coalesce((erasure).scope, case when cardinality((erasure).tenants) = 1 then (erasure).tenants[1] end);

-- Returns the erasure at the beginning of its next phase.
create or replace function rowbell.erasure_next_phase(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  erasure.phases := erasure.phases[2:];
  erasure.before_seq := null;
  return erasure;
end $$;

-- Notes that an erasure has begun, so that doctor finds it if it never ends.
create or replace function rowbell.erase_confirm(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  insert into rowbell.erasures (began_at, scope, subject, digest)
    values (erasure.began_at, erasure.scope, erasure.row_subject,
            rowbell.erased_text_digest(erasure, erasure.began_at));
  return rowbell.erasure_next_phase(rowbell.erasure_afresh(erasure));
end $$;

-- Removes the note of an erasure, and those of the interrupted ones whose work it has done.
create or replace function rowbell.erase_end(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  delete from rowbell.erasures n
   where (erasure.scope is null or n.scope = erasure.scope)
     and (erasure.subject is null or n.subject = erasure.row_subject)
     and (not erasure.has_text or n.digest = rowbell.erased_text_digest(erasure, n.began_at));
  return rowbell.erasure_next_phase(erasure);
end $$;
