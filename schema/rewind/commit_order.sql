-- What the events prove about the order of commits. A higher seq means a later commit only under a common lock.

-- In an application's test, each call of make_jobs counts as a commit. Returns the last seq before the last call.
create or replace function rowbell.test_commit_seq() returns bigint
language sql stable
return nullif(current_setting('rowbell.makes_jobs', true), '')::bigint;

-- Returns the stored events of a row, as far as they can be found quickly.
create or replace function rowbell.row_events(subject text) returns setof rowbell.events
language sql stable
begin atomic
  select e.* from unnest(coalesce(rowbell.subject_seqs(subject), case when rowbell.has_subject_index() then array(
           select k.seq from (select x.seq, x.subject from rowbell.events x
                               where left(x.subject, 100) collate "C" = left(row_events.subject, 100)
                                 and x.fanned_out_at is not null and x.subject is not null limit 1000) k
            where k.subject = row_events.subject) end)) as found
   cross join lateral (select * from rowbell.events x where x.seq = found and x.op is not null offset 0) e;
end;

-- True if `one` is proven to be committed before `other`: a relay had seen it by then, or a row's lock has ordered the
-- two. That is the row of `other`, or else `subject`, which `one` has written.
create or replace function rowbell.committed_before(one rowbell.events, other rowbell.events, subject text)
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if one.fanned_out_at < other.occurred_at and one.seq < other.seq then
    return true;
  end if;
  return exists (select from rowbell.steps s where (s.xact, s.subject) = (one.xact, other.subject)
                    and s.seq < other.seq and other.key is not null)
      -- A quiet transaction may write the row long after its one event.
      or not exists (select from rowbell.rewrites w where w.event_seq = one.seq and w.quiet_writer is not null)
         and exists (select from rowbell.row_events(subject) e
                      where e.seq > one.seq and e.xact <> one.xact and (e.xact = other.xact or e.seq < other.seq));
end $$;

-- Returns a seq below those of all events of a transaction, or NULL if a restore has brought its `event`. That is the
-- last of `seqs` which an older transaction has fanned out: a transaction takes its id before any seq.
create or replace function rowbell.transaction_start(xact xid8, event rowbell.events, seqs int8multirange)
returns bigint
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  is_test constant boolean := xact is not distinct from pg_current_xact_id_if_assigned();
begin
  if is_test and rowbell.test_commit_seq() is not null then
    return rowbell.test_commit_seq();
  end if;
  return (select coalesce(max((
            select e.seq from rowbell.events e
             where e.seq >= lower(part) and e.seq < least(upper(part), event.seq)
               and (is_test and e.occurred_at < now()
                    or e.occurred_at < e.fanned_out_at and e.fanned_out_at < event.occurred_at
                       and age(e.xmin) > age(xid(transaction_start.xact)))
             order by e.seq desc limit 1)), 0) from unnest(seqs) as part
          having (select age(e.xmin) <= age(xid(e.xact)) or e.fanned_out_at < e.occurred_at   -- its relay began first
                    from rowbell.events e where e.seq = event.seq));
end $$;

-- Returns the events by which a row may have left a scope: its deletes, which a table with net changes has in
-- rowbell.steps, and the collection events of its table that a relay had not seen before an event.
create or replace function rowbell.departures(publication rowbell.published, row_key text, event rowbell.events)
returns setof rowbell.events
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  return query
  select e.*
    from (select s.seq from rowbell.steps s
           where s.op = 'delete' and s.subject = any (array(
                   select rowbell.event_table(t.type, 'delete') || part
                     from rowbell.event_types t cross join unnest(array['', '/' || row_key]) as part
                    where t.published_id = publication.id and t.type like '%.delete'))
          union
          select w.event_seq from rowbell.rewrites w
           where w.published_id = publication.id
             and (w.suspects && rowbell.published_address(publication)) is not false) d
   cross join lateral (
     select * from rowbell.events x where x.seq = d.seq and not rowbell.event_is_covered(x) offset 0) e
   where (e.key is null and case when e.xact = event.xact then e.seq <= rowbell.test_commit_seq()
                                 else e.fanned_out_at < event.occurred_at and e.seq < event.seq end) is not true
   order by e.seq;
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns the quiet transactions that have written after a seq. Their one event has the seq of their first statement.
create or replace function rowbell.quiet_after(seq bigint) returns bigint[]
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off as $$
begin
  return array(select w.event_seq from rowbell.rewrites w where w.last_seq >= seq);
end $$;

-- Returns the departures of a row that follow an event.
create or replace function rowbell.later_departures(publication rowbell.published, row_key text, event rowbell.events)
returns setof rowbell.events
language sql stable
begin atomic
  select * from rowbell.departures(publication, row_key, event) d
   where (d.seq > (event).seq or d.seq = any (rowbell.quiet_after((event).seq))) and d.xact <> (event).xact;
end;

-- Notes up to when changes of the tables of untracked types are lost with these events, which are about to be pruned.
create or replace function rowbell.rewind_note_pruning(events tid[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  type_ids constant int[] := array(
    select unnest(rowbell.table_type_ids(n ->> 'name'))
      from rowbell.built_types() o cross join jsonb_array_elements(rowbell.object_tree(o.settings) -> 'joined') as n
     where events <> '{}' and not o.source ? 'track');
begin
  if type_ids <> '{}' then
    insert into rowbell.pruning as p (passed_seq, child_seq, lost_until)
      select 0, max(l.seq), jsonb_object_agg(l.kind, greatest(l.until, (
               select (k.lost_until ->> l.kind)::timestamptz from rowbell.pruning k)))
        from (select concat(e.type_id, case when e.op = 'delete' or e.key is null then ' departures' end) as kind,
                     max(e.seq) as seq, max(e.fanned_out_at) as until
                from rowbell.events e where e.ctid = any (events) and e.type_id = any (type_ids) group by 1) l
      having count(*) > 0
      on conflict (only_row) do update
        set child_seq = greatest(p.child_seq, excluded.child_seq), lost_until = p.lost_until || excluded.lost_until;
  end if;
end $$;

-- True if an event of these types may have been committed after this time, and is pruned.
create or replace function rowbell.changes_are_lost(type_ids int[], since timestamptz, only_departures boolean)
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from rowbell.pruning p cross join unnest(type_ids) as id
                  where (p.lost_until ->> (id || ' departures'))::timestamptz >= since
                     or (p.lost_until ->> id::text)::timestamptz >= since and not only_departures);
end $$;
