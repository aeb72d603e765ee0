-- Spares a tracker the reads for changes that a root's last read has seen. Otherwise each batch of the jobs of many
-- children would read them all. As in child_is_covered, rowbell.objects_made has the snapshot of that read.

-- INTERNAL for dispatcher, operator.
-- Notes that these roots were read after the snapshot `seen`. The notes are pruned with the event of the job `seq`.
create or replace function rowbell.track_seen_note(
  plan rowbell.object_plan, keys text[], seq bigint, seen pg_snapshot, ticket text default rowbell.caller_ticket())
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  perform rowbell.track_plan_check(rowbell.caller_of(ticket), plan);
  perform rowbell.object_note((plan.declared).subscription_id, 0, seq, 'read ' || k, seen => seen)
     from unnest(keys) as k;
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns those of the roots of some jobs whose last read has not seen all these jobs' changes, or NULL if there are
-- none. A job that the tracker gave itself, such as that of a failed root, always needs its read.
create or replace function rowbell.track_unseen(
  plan rowbell.object_plan, roots rowbell.due_roots[], seqs bigint[], ticket text default rowbell.caller_ticket())
returns rowbell.due_roots[]
language plpgsql strict security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  tracker constant int := (plan.declared).subscription_id;
  jobs    record;
begin
  perform rowbell.track_plan_check(rowbell.caller_of(ticket), plan);
  select array_agg(distinct e.xact) filter (where e.data is null) as writers,
         max(e.seq) filter (where e.data is null) as last_seq, bool_or(e.data -> 'keys' <> '[]') as has_own
    into jobs from rowbell.events e where e.seq = any (seqs) and tracker = any (e.fanout);
  if jobs.has_own then
    return roots;
  end if;
  return nullif(array(
    select r from unnest(roots) r
     where (select m.mark >= jobs.last_seq
                   and not exists (select from unnest(jobs.writers) as w where not pg_visible_in_snapshot(w, m.seen))
              from rowbell.objects_made m
             where (m.xact, m.subscription_id, m.type_id, m.change) = ('0', tracker, 0, 'read ' || r.key))
           is not true), '{}');
end $$;
