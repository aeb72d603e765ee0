-- The phases of an erasure (docs/operations/erasing.md). Nothing of it is stored between its steps: each takes and
-- returns a rowbell.erasure, and is a short transaction.
--
--   trackers  waits for tracked types, or abandons their roots (erase_trackers.sql)
--   count     counts the events and their jobs, and refuses what must be refused (erase_walk.sql)
--   confirm   nothing has changed so far, so a dry run ends here, and the command asks
--   trackers  again, because the answer may have taken long
--   copies    deletes the copies of abandoned roots
--   events    erases the events, and cancels their jobs
--   recent    the same for the objects that builders have recorded meanwhile
--   answers   erases the answers to events that are already pruned (erase_answers.sql)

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

-- Checks the arguments of rowbell.erase_events, and returns the erasure before its first step.
create or replace function rowbell.erasure_new(scope text, subject text, force boolean) returns rowbell.erasure
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.refuse('rowbell.erase_events', case
    when scope is null and subject is null then 'give a scope, a subject, or both'
    when scope = '' or subject = '' then 'the scope and the subject must not be empty'
    when scope = '*' or right(subject, 1) = '*' then 'it takes no pattern with *: name one scope or one subject' end);
  return jsonb_populate_record(null::rowbell.erasure, jsonb_build_object(
    'scope', rowbell.scope_of(scope), 'subject', subject, 'row_subject', rowbell.subject_encoded(subject),
    'is_forced', force is true, 'began_at', now(),
    'phases', '{trackers,count,confirm,trackers,copies,events,recent,answers}', 'unscoped', '{}',
    'events', 0, 'jobs', 0, 'running', 0, 'deletes', 0));
end $$;

-- Returns the erasure at the beginning of its next phase.
create or replace function rowbell.erasure_next_phase(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  erasure.phases := erasure.phases[2:];
  erasure.before_seq := null;
  erasure.waiting_since := null;
  return erasure;
end $$;
