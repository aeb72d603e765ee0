-- rowbell.doctor ranks the findings of the checks in doctor_*.sql.

-- PUBLIC
-- The problems of this installation that the database can see, one row each, the worst first. `rowbell doctor` prints them.
--   severity  critical: writes fail, changes are missed, or delivery has stopped for everyone
--             warning: some work is late or waits for an operator
--             notice: everything is delivered
--   remedy    a complete command: for a shell if it starts with `rowbell` or `sudo`, otherwise SQL. Where only a person can decide, it
--             shows what the decision needs.
--             Neither it nor the advice sends an event that a condition might exclude.
--   advice    what to know or do before running the remedy, or NULL
-- JIT is off because compiling the checks takes longer than running them. Sequential scans are off because the checks of each
-- table would read a small catalog whole.
create or replace function rowbell.doctor()
returns table (problem text, subject text, detail text, remedy text, severity text, advice text)
language sql stable security definer set search_path = pg_catalog, pg_temp set jit = off set enable_seqscan = off
begin atomic
  with findings as (
    select * from rowbell.doctor_events()
    union all select * from rowbell.doctor_timers()
    union all select *, null from rowbell.doctor_publications()
    union all select *, null from rowbell.doctor_writes()
    union all select *, null from rowbell.doctor_processes()
    union all select *, null from rowbell.doctor_server()
    union all select *, null from rowbell.doctor_replication()
    union all select *, null from rowbell.doctor_growth()
    union all select *, null from rowbell.doctor_limits()
  ),
  -- A problem that is not listed is a warning. In an advice, {names} stands for the finding's subscriptions, and {name} for the first.
  kinds (problem, severity, advice) as (values
    ('no process', 'critical', 'Nothing is lost; the work waits. In containers, start its service or Deployment instead.'),
    ('process is too old', 'critical', 'Install this release on its host first. In containers, deploy the new image instead.'),
    ('sequence is behind', 'critical', null),
    ('column is gone', 'critical', null),
    ('not captured', 'critical', null),
    ('scope is not its schema', 'critical', 'The schema was renamed, or the table moved. This gives its events to the tenant of the new name.'),
    ('not published', 'critical', null),
    ('table was replaced', 'critical', 'If this table is unrelated, run `rowbell table set` on the renamed table instead.'),
    ('rows changed without events', 'warning', 'A running dispatcher does this within seconds.'),
    ('every row counts as deleted', 'critical', 'Its changes make no events. Alternatively, name another column.'),
    ('role writes without triggers', 'critical', null),
    ('applied without triggers', 'critical', 'Publish the table where it is written. If this database will take over, keep it published and copy the schema rowbell too: see docs/backup.md.'),
    ('half copied', 'critical', 'Do not switch over. Add missing tables to the publication; the server''s log says why a copy fails. See docs/backup.md.'),
    ('process on a subscriber', 'critical', 'Start relays and dispatchers here only after the switch-over: see docs/backup.md.'),
    ('lock in other hands', 'critical', 'End the session as its role or as an administrator, and ask its owner why it took the lock.'),
    ('functions are open', 'critical', 'A restore without privileges leaves them so, and so does a grant of all functions to PUBLIC.'),
    ('notification queue fills up', 'critical', 'Find and end the session that listens and stays in a transaction.'),
    ('failing', 'warning', 'Rowbell keeps retrying. Once the cause of the last error is fixed, this sends the waiting jobs at once.'),
    ('condition put aside', 'warning', 'Set another condition, resume the subscription, and then run `rowbell job requeue --matching --subscription {names}`: see docs/conditions.md.'),
    ('values are not read', 'warning', 'Its jobs are poisoned. Give the right back or change the subscription, and then run `rowbell job requeue --matching --subscription {names}`: see docs/row-values.md.'),
    ('column is not included', 'warning', 'Include it with `rowbell table set`, or change the subscription. The column may have been dropped, or the subscription''s types may match no table.'),
    ('condition cannot match', 'warning', 'Set another condition: see docs/conditions.md. `rowbell subscription replay` then sends the skipped events that match.'),
    ('column is not watched', 'notice', 'Add it to the table''s option watch, which rebuilds its indexes. Alternatively, change the subscription.'),
    ('table has no scope', 'warning', 'Publish the table with a scope, or change the subscription''s types.'),
    ('backfill is stuck', 'warning', 'It continues when the cause is fixed: see docs/backfill.md.'),
    ('index is not read', 'warning', 'See docs/indexing.md, "The right to read".'),
    ('index cannot work', 'warning', 'Change the table, or remove the index and add it again.'),
    ('index mapping', 'warning', 'If the index must be made again, first pause the subscription, delete the index in the engine, and resume.'),
    ('limit is near', 'warning', 'At the limit it can add no more; its customers'' endpoints count too. Remove unused ones, or run this as the owner of the schema.'),
    ('limit is reached', 'warning', 'It can add no more; its customers'' endpoints count too. Remove unused ones, or run this as the owner of the schema.'),
    ('owner is gone', 'warning', 'This gives all that the role owned to your role. To give it to your application''s, name that instead.'),
    ('owner may not record', 'warning', 'Run this as the owner of the schema. Alternatively, give them to another role with rowbell.reassign_owned.'),
    ('no owner', 'warning', 'First check that this is your application''s role: see docs/upgrading.md.'),
    ('not connected', 'warning', 'Streams are complete but late. Run this on the machine of Redis, or correct REDIS_URL.'),
    ('option is ignored', 'warning', 'Upgrade or stop that dispatcher. Then resume the subscription, and requeue its poisoned jobs.'),
    ('clock is wrong', 'warning', 'Run this on that machine. Deliveries use the database''s time, but gateways check tokens by their own.'),
    ('housekeeping fails', 'warning', 'Fix the cause of the error. A dispatcher retries within a minute.'),
    ('old snapshot', 'warning', 'Vacuum cannot remove what was delivered since. Let a dump finish; end other sessions as an administrator.'),
    ('long worker transaction', 'warning', 'Other workers cannot take its jobs. Commit the fetch before long work: see docs/workers.md.'),
    ('old prepared transaction', 'warning', 'It blocks vacuum. First ask its transaction manager whether it must be committed instead.'),
    ('inactive replication slot', 'warning', 'It can fill the disk. Rowbell uses no slots. Drop it only if its consumer will not return.'),
    ('bloat', 'warning', 'Check that autovacuum is on. Run this as the owner of the database.'),
    ('key is not unique', 'warning', 'On a partitioned table, writes wait for this. Alternatively, publish it with another key.'),
    ('key may be NULL', 'warning', 'This scans the table under a lock. Alternatively, publish it with another key.'),
    ('table is gone', 'warning', 'Run this only if the table was dropped on purpose.'),
    ('attempts are missed', 'warning', 'Better: create it again on the view rowbell.attempts. That also shows it the batches that exist.'),
    ('will grow', 'notice', 'If the disk has no room for that, lower ROWBELL_KEEP_EVENTS, ROWBELL_KEEP_ATTEMPTS or ROWBELL_KEEP_STREAM, and restart the dispatchers.'),
    ('attempts are not batched', 'notice', 'Run this as the owner of the schema, after the steps in docs/upgrading.md, "Batches of attempts".'),
    ('logical subscriber', 'notice', 'Keep its tables published, and start no relay or dispatcher before the switch-over: see docs/backup.md.'),
    ('prepared transactions may fail', 'notice', 'Ignore this if no application uses two-phase commit.'),
    ('pooler blocks LISTEN', 'notice', 'Set ROWBELL_DIRECT_DATABASE_URL to an address that bypasses the pooler, and restart the relay.'),
    ('stream index is missing', 'notice', 'Run this as the owner of the schema, outside a transaction. It does not stop the stream.'),
    ('customer has paused', 'notice', 'Its events are kept beyond the retention. Ask the customer to resume it, or run `rowbell subscription remove`.'),
    ('secret has blanks', 'notice', 'Ignore this if the receiver verifies. To keep the secret without its blanks, add --secret-file.'),
    ('column is not captured', 'notice', 'It was dropped, or renamed around a restore. This removes it from the options; to keep it, name it in them anew.'),
    ('column was renamed', 'notice', 'Changes are still captured, but writes are slower until the capture function is renewed. A running dispatcher renews it within seconds.'),
    ('copy is out of date', 'notice', 'Run this only if the receiver keeps a copy of the rows: it sends every row that the condition accepts.'),
    ('captured as it was', 'notice', 'The table''s capture function is out of date, but changes are still captured. Publishing the table again renews the function.'),
    ('triggers of a table that is not published', 'notice', null)
  )
  select f.problem, f.subject, m.detail, m.remedy, coalesce(k.severity, 'warning'),
         case when starts_with(m.remedy, 'rowbell subscription test ') and (m.advice ~ 'ALLOW_EGRESS') is not true
              then concat_ws(' ', m.advice, 'The test needs the dispatchers'' ROWBELL_ALLOW_EGRESS and ROWBELL_SECRET_KEY. '
                                            'If this shell lacks them, run only the second command.')
              when starts_with(m.remedy, 'rowbell subscription mend test,')
              then concat_ws(' ', m.advice, 'The test needs the dispatchers'' ROWBELL_ALLOW_EGRESS and ROWBELL_SECRET_KEY. '
                                            'If this shell lacks them, leave out the action `test`.')
              else m.advice end
    from (select * from rowbell.doctor_merged() union all select *, '{}' from findings) f
    left join kinds k on k.problem = f.problem
   cross join rowbell.doctor_in_file(
     f.problem, f.subject, f.detail, f.remedy,
     replace(replace(coalesce(f.advice, k.advice), '{names}', coalesce(rowbell.names_listed(f.names), 'NAME,...')), '{name}', coalesce(f.names[1], ''))) m
   order by array_position('{critical,warning,notice}'::text[], coalesce(k.severity, 'warning')), f.problem, f.subject, f.detail;
end;
