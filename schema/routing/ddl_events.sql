-- Who skips a DDL event: the collection event of a migration, a TRUNCATE, a change of partitions or a quiet write. It
-- asks a receiver to read the table again, and says nothing about any row. rowbell.rewrites lists them.
--
-- Other collection events stand for writes. Nothing here skips them: a subscription that needs a row gets a poisoned
-- job. verdicts.sql has the rule for conditions, and rowbell.doctor_copies reports what a receiver has missed.

-- INTERNAL for relay, operator.
-- Returns what has caused a DDL event, for a person, or NULL for any other event.
create or replace function rowbell.ddl_cause(seq bigint) returns text
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  return (select w.cause from rowbell.rewrites w where w.event_seq = seq);
end $$;

-- INTERNAL for relay, operator.
-- Returns the pairs of a subscription and an event in which the subscription skips the event. The arrays have an
-- element for each pair. The reasons are:
--   quiet     the write was quiet, and it is neither an index nor the stream
--   option    it has skip_ddl
--   columns   it is a webhook with values, and neither its columns nor the addresses of rows have changed
--   template  its template needs a row
create or replace function rowbell.ddl_skips(ids int[], seqs bigint[])
returns table (subscription_id int, seq bigint, reason text)
language plpgsql stable strict security definer rows 10 set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  template  text;
  parsed    text;   -- the template that `needs_row` is of. Customers' endpoints usually share one.
  needs_row boolean;
begin
  for subscription_id, seq, reason, template in
      select s.id, k.seq,
             case when w.is_quiet and s.kind in ('webhook', 'broker', 'worker', 'pull') then 'quiet'
                  when s.settings @> '{"skip_ddl": true}' then 'option'
                  when s.kind in ('webhook', 'pull')
                   and not (s.settings -> 'include' ?| w.columns or w.address && w.columns) then 'columns' end,
             case when s.settings ?| '{body,bodies}' then rowbell.template_own(s.settings, w.type) end
        from (select u.seq, array_agg(u.id) as ids from unnest(ids, seqs) as u (id, seq) group by u.seq) k
       -- `offset 0` keeps these lookups by key, and computes their columns once.
       cross join lateral (
         select r.columns, r.quiet_writer is not null as is_quiet,
                (select rowbell.published_address(p) from rowbell.published p where p.id = r.published_id) as address,
                (select t.type from rowbell.event_types t
                  where t.id = (select e.type_id from rowbell.events e where e.seq = k.seq)) as type
           from rowbell.rewrites r where r.event_seq = k.seq offset 0) w
       cross join lateral (select y.id, y.kind, y.settings from rowbell.subscriptions y
                            where y.id = any (k.ids) and w.type is not null offset 0) s loop
    if reason is null and template is not null then
      if template is distinct from parsed then
        needs_row := rowbell.template_needs_row(rowbell.template_parts(template));
        parsed := template;
      end if;
      reason := case when needs_row then 'template' end;
    end if;
    if reason is not null then
      return next;
    end if;
  end loop;
end $$;
