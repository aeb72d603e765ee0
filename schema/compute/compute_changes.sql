-- Notes of slow members.
--
-- A statement's timeout fires only once, so nothing more can be computed after it. The slow member is therefore noted,
-- and its job is postponed. Later statements find the note, and poison the job without running the member again.

-- Returns the problem of a root whose read has used up the timeout, in a computed member or else in ''.
create or replace function rowbell.object_slow_problem(plan rowbell.object_plan, key text, member text) returns text
language sql stable
return case when member = ''
  then format('%s/%s took too long to read: index the links of its joins, and requeue the job', (plan).root.name, key)
  else format('%s: it took too long for %s/%s: add an index or change it, and requeue the job',
              rowbell.compute_label(member), (plan).root.name, key) end;

-- Returns the name of the note that a member was too slow for a change.
create or replace function rowbell.compute_slow_name(change rowbell.object_change, member text) returns text
language sql stable
return format('slow %s %L %s', (change).seq, rowbell.object_change_name(change), member);

-- Forgets that note when its job is poisoned, so that a requeue runs the member again.
create or replace function rowbell.compute_forget_slow(declared rowbell.object_types, change rowbell.object_change)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  delete from rowbell.objects_made m
   where m.event_seq = (compute_forget_slow.change).seq
     and (m.type_id = declared.type_id
       and m.change ^@ rowbell.compute_slow_name(compute_forget_slow.change, '')) is true;
end $$;

-- Returns a wanted change with the problem that its members must not be computed or were too slow, if that is so.
create or replace function rowbell.compute_prepared(plan rowbell.object_plan, one rowbell.object_change)
returns rowbell.object_change
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  note text;
begin
  if (plan.declared).source ? 'compute' then
    note := rowbell.compute_slow_name(one, '');
    one.problem := coalesce(one.problem, plan.compute_problem, (
      select rowbell.object_slow_problem(plan, one.key, substr(m.change, length(note) + 1))
        from rowbell.objects_made m
       where m.event_seq = one.seq and (m.type_id = (plan.declared).type_id and m.change ^@ note) is true limit 1));
  end if;
  return one;
end $$;
