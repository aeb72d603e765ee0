-- Turns the deliveries of a few seconds into a long history. That *original* is copied again and again, and each copy
-- lies one period before the next, with lower seqs and transaction ids. Rows are stored in the order of their age.
-- Variables of psql: tables, copies, period, copies_with_jobs.

-- How far apart two copies are. Batches of attempts must keep their place in a block of 256 seqs.
create temp table stride as
  select ((max(e.seq) - min(e.seq)) / 256 + 2) * 256 as seqs,
         max(e.xact::text::bigint) - min(e.xact::text::bigint) + 1 as xacts, :'period'::interval as period
    from rowbell.events e;

-- The quiet customer and the webhook `refunds` have no rows but the original ones, whatever the size.
create temp table quiet as
  select array(select s.id from rowbell.subscriptions s where s.customer = 'quiet' or s.name = 'refunds') as ids,
         array(select e.seq from rowbell.events e where e.scope = 'quiet') as seqs;

-- Returns the expression for a column in the copy $1. The copy 0 is the original, a quarter of an hour ago.
create function pg_temp.copied(name name, type regtype) returns text
language sql
return format(case
  when name = 'run_at' then '%s'
  when type = 'timestamptz'::regtype then $$%s - $1 * stride.period - interval '15 minutes'$$
  when type = 'xid8'::regtype then $$(greatest(%s::text::bigint - $1 * stride.xacts, 0))::text::xid8$$
  when name in ('position', 'prev') then '%s - $1 * extract(epoch from stride.period) * 1000000'
  when name ~ '(^|_)(seq|mark)$' then '%s - $1 * stride.seqs'
  when name in ('seqs', 'fanout_via')
    then 'case when %1$s[1] > 0 then array(select s - $1 * stride.seqs from unnest(%1$s) s) else %1$s end'
  when name in ('subject', 'key') then $$%s || case when $1 > 0 then lpad($1::text, 5, '0') else '' end$$
  else '%s' end, format('original.%I', name));

-- Adds the copies from `oldest` to `newest` of a table's original rows.
create procedure pg_temp.add_copies(relation name, oldest int, newest int)
language plpgsql as $$
declare
  statement text;
begin
  select format('insert into rowbell.%I overriding system value select %s from stride, quiet, %I original '
                'where $1 = 0 or %s', relation,
                string_agg(pg_temp.copied(a.attname, a.atttypid), ', ' order by a.attnum), 'original_' || relation,
                string_agg(case when a.attname in ('seq', 'event_seq')
                                then format('original.%I <> all (quiet.seqs)', a.attname)
                                when a.attname = 'subscription_id' then 'original.subscription_id <> all (quiet.ids)'
                           end, ' and '))
    into statement
    from pg_attribute a where a.attrelid = ('rowbell.' || relation)::regclass and a.attnum > 0 and not a.attisdropped;
  if relation = 'objects_made' then   -- a note of a read has no transaction, and so is there only once
    statement := statement || ' on conflict do nothing';
  end if;
  for copy in reverse oldest .. newest loop
    execute statement using copy::bigint;
  end loop;
end $$;

set session_replication_role = replica;   -- endpoint_attempts is copied too, so its trigger must not fill it
set jit = off;

select format('create temp table %I as select * from rowbell.%I order by %I', 'original_' || t, t, a.attname),
       format('truncate rowbell.%I', t)
  from unnest(:'tables'::text[]) as t
 cross join lateral (select k.attname from pg_attribute k
                      where k.attrelid = ('rowbell.' || t)::regclass
                        and k.attname in ('position', 'started_at', 'seq', 'event_seq')
                      order by array_position('{position,started_at,seq,event_seq}', k.attname) limit 1) a \gexec

-- A BRIN index reads whole ranges of pages. The usual range would be half of the smaller history, and hide a scan.
select format('alter index %s set (pages_per_range = 4)', c.oid::regclass), format('reindex index %s', c.oid::regclass)
  from pg_class c join pg_am m on m.oid = c.relam
 where c.relnamespace = 'rowbell'::regnamespace and m.amname = 'brin' \gexec

-- The attempts fill pages that have held an earlier month, of which such an index still knows. That month is a little
-- longer, so that the newest rows do not end up in the gaps of all pages.
call pg_temp.add_copies('attempts_stored', :copies * 11 / 5, :copies);
vacuum rowbell.attempts_stored;
delete from rowbell.attempts_stored;
vacuum (truncate false) rowbell.attempts_stored;

select format('call pg_temp.add_copies(%L, %s, 0)', t, :copies - 1) from unnest(:'tables'::text[]) as t \gexec

-- The dead endpoint has been failing all the time, and all but its newest jobs have expired.
update rowbell.subscription_state h set failing_since = h.failing_since - interval '15 minutes';
update rowbell.history h set sampled_at = h.sampled_at - interval '15 minutes';
update rowbell.jobs_waiting w set state = 'cancelled', last_class = 'expired', run_at = null
 where w.subscription_id = (select s.id from rowbell.subscriptions s where s.customer = 'dead')
   and w.event_seq < (select min(e.seq) from original_events e);
-- The oldest copies have no open jobs, so that pruning leaves a long stretch without any event.
delete from rowbell.jobs_waiting w
 where w.event_seq <= (select max(e.seq) from original_events e) - :copies_with_jobs * (select s.seqs from stride s);
cluster rowbell.jobs_waiting using jobs_waiting_event;   -- back into the order of their age

set default_statistics_target = 20;
vacuum analyze;
