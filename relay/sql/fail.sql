-- Counts a failure of one event: set aside for 2 s, doubling, at most 1 min, +-20 %; the fifth poisons it.
-- Parameters:
--   @seq
--   @seen_attempts  the fanout_attempts that was seen, so that relays which failed in the same round count it once
--   @error
-- Rows: one if it was counted: poisoned, attempts. Index: primary key. Locks: that event, SKIP LOCKED. A locked event
-- is not counted now; it fails again later. A poisoned event causes an alert, unless the event is itself an alert.
-- If a made-up job cannot be created either, this fails, and the relay backs off (schema/jobs/culprits.sql).
with failed as (
update rowbell.events e
   set fanout_attempts = e.fanout_attempts + 1,
       last_error = left(@error::text, 1000),
       retry_at = now() + least(60, 2 ^ (e.fanout_attempts + 1)) * (0.8 + 0.4 * random()) * interval '1 second',
       poisoned_at = case when e.fanout_attempts + 1 >= 5 then now() end
 where e.ctid = (select k.ctid from rowbell.events k where k.seq = @seq::bigint for no key update skip locked)
   and e.fanout_attempts = @seen_attempts::smallint and e.fanned_out_at is null and e.poisoned_at is null
   and (select true from rowbell.job_rehearse(rowbell.job_made_up(null), 'ready'))
returning e.poisoned_at is not null as poisoned, e.fanout_attempts as attempts,
          e.seq, e.type_id, e.subject, e.last_error, e.retry_at
),
listed as (
  insert into rowbell.events_set_aside as a (event_seq, subject, retry_at)
  select f.seq, f.subject, case when not f.poisoned then f.retry_at end from failed f
  on conflict (event_seq) do update set retry_at = excluded.retry_at
)
select f.poisoned, f.attempts,
       case when f.poisoned and not starts_with(t.type, 'rowbell.') then
         rowbell.alert('rowbell.event.poisoned', t.type,
                       jsonb_build_object('seq', f.seq, 'type', t.type, 'subject', f.subject,
                                          'error', f.last_error))::text end
  from failed f left join rowbell.event_types t on t.id = f.type_id
