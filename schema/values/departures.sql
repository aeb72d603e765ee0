-- Tells whether a key still stands for the row that it stood for at some event, in the same scope. A table with net
-- changes has a delete in rowbell.steps for each scope that a row leaves.

-- Returns the events by which a row may have left a scope since an event: its deletes, and the
-- collection events of its table. One that was fanned out before that event occurred had been committed before it.
create or replace function rowbell.departures_since(publication rowbell.published, row_key text, event rowbell.events)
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
          union all
          select w.event_seq from rowbell.rewrites w
           where w.published_id = publication.id
             and (w.suspects && rowbell.published_address(publication)) is not false) d
   cross join lateral (
     select * from rowbell.events x where x.seq = d.seq and not rowbell.event_is_covered(x) offset 0) e
   where (e.fanned_out_at < event.occurred_at and e.seq < event.seq and e.xact <> event.xact) is not true;
end $$;

-- True if a later transaction may have deleted the root of an event, or taken it from its scope.
create or replace function rowbell.root_has_departed(root rowbell.published, root_key text, event rowbell.events)
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from rowbell.departures_since(root, root_key, event) d
                  where d.seq > event.seq and d.xact <> event.xact);
end $$;
