-- The comments of tables and columns. psql's \d+ shows them, and dev/generate copies them to schema/tables.sql.
--
-- COMMENT takes the same lock as vacuum and index builds, which may run for hours. So only comments that differ are set, and a table that
-- is busy is skipped. It gets its comments when the schema files are next applied.
do $$
declare
  wanted record;
begin
  for wanted in
    select c.oid::regclass as relation,
           string_agg(case when v.column_name is null then format('comment on table %s is %L', c.oid::regclass, v.comment)
                           else format('comment on column %s.%I is %L', c.oid::regclass, v.column_name, v.comment) end, ';') as commands
    from (values
      ('installation', null, 'One row: settings and identity of this installation.'),
      ('installation', 'id', 'Names its Redis channel. Give a copy of the database a new one.'),
      ('installation', 'wake', 'How relays learn of events. A transaction that sent NOTIFY cannot be prepared.'),
      ('installation', 'receipt_key', 'Signs receipts.'),
      ('installation', 'singleton', 'Allows only one row.'),
      ('installation', 'timeline', 'The WAL timeline that external indexes follow. A change means a failover.'),
      ('installation', 'system_identifier', 'The cluster that external indexes follow. A change means a restore.'),
      ('installation', 'event_bytes', 'The largest data that rowbell.record accepts.'),
      ('installation', 'most_per_owner', 'How many subscriptions, and how many types, a role other than an operator may own.'),

      ('event_types', null, 'The types of events: three for each published table, declared types, and Rowbell''s own.'),
      ('event_types', 'id', 'The number that events store.'),
      ('event_types', 'type', 'The name, such as posts.update or order.paid.'),
      ('event_types', 'relation', 'Unused. See published_id.'),
      ('event_types', 'description', 'For people.'),
      ('event_types', 'webhook', 'Whether its events may be sent to webhooks.'),
      ('event_types', 'owner', 'The role that declared it, or the owner of its table.'),
      ('event_types', 'published_id', 'The table of a row change; NULL for a domain event.'),

      ('published', null, 'The published tables and their options, from which the capture functions are generated. '
       'Read it through rowbell.published_tables().'),
      ('published', 'relation', 'Stored as NULL; rowbell.published_tables() fills it in.'),
      ('published', 'name', 'The name in events and types.'),
      ('published', 'key', 'The columns that identify a row. Empty: each event names the whole table.'),
      ('published', 'scope', 'The column with the tenant; NULL if there is none.'),
      ('published', 'soft_delete', 'The column that is neither NULL nor false in a deleted row.'),
      ('published', 'watch', 'An update is captured only if it changes one of these columns. NULL: any column.'),
      ('published', 'attnums', 'The numbers of all these columns, to follow renames.'),
      ('published', 'webhook', 'Whether its events may be sent to webhooks.'),
      ('published', 'id', 'The number in the names of its capture functions.'),
      ('published', 'relation_schema', 'The schema of the table. A dump keeps names, but not numbers.'),
      ('published', 'relation_name', 'The name of the table; NULL if no table is known.'),
      ('published', 'relation_oid', 'The OID of the table, to follow renames.'),
      ('published', 'function_oid', 'The OID of capture_<id>_insert. If it differs, the stored numbers are from another database.'),
      ('published', 'parts', 'Number and name of the partitions and children that subscribers know; NULL if not noted yet.'),
      ('published', 'capture', 'One event for each row, or events that name the whole table.'),
      ('published', 'lastval', 'Whether capture preserves lastval(). NULL: if a column uses a sequence.'),
      ('published', 'shape', 'The columns and storage of the table at the last look, to notice a rewrite.'),
      ('published', 'former_names', 'The names that the table has had since its owner last published it, to notice a swap.'),
      ('published', 'scope_lost', 'Whether follow_ddl captures the table without its dropped scope column, for no tenant.'),
      ('published', 'subscope', 'The columns of the scope after the first. A NULL element is a dropped column.'),

      ('events', null, 'The outbox. Capture and rowbell.record insert into it in the application''s transaction; relays mark the rows.'),
      ('events', 'seq', 'Assigned before the commit, so events do not appear in this order.'),
      ('events', 'occurred_at', 'When it was inserted. With seq, it makes the event''s id.'),
      ('events', 'xact', 'The transaction that wrote it, for receipts.'),
      ('events', 'type_id', 'See event_types.'),
      ('events', 'scope', 'The tenant, as rowbell.scope_of stores it; chr(31) joins parts. ''*'': all tenants. NULL: none.'),
      ('events', 'key', 'The key of the changed row. NULL: the whole table, or a domain event.'),
      ('events', 'op', 'create, update or delete; NULL for a domain event. A CHECK would slow every write.'),
      ('events', 'subject', 'What it is about: table/key for a row. Order and coalescing are by subject.'),
      ('events', 'data', 'The payload of a domain event; NULL for a row change, unless it repairs an index.'),
      ('events', 'fanned_out_at', 'When its jobs were created; NULL until then. With poisoned_at: it was cancelled.'),
      ('events', 'fanout', 'The subscriptions that got a job.'),
      ('events', 'fanout_via', 'The later events whose jobs stand for it in coalescing subscriptions.'),
      ('events', 'fanout_attempts', 'How often its fan-out has failed.'),
      ('events', 'retry_at', 'Set while it is in events_set_aside: when its fan-out is tried again, unless it is poisoned.'),
      ('events', 'poisoned_at', 'When the relay gave it up.'),
      ('events', 'last_error', 'Why its fan-out failed last.'),

      ('events_set_aside', null,
       'The events whose fan-out has failed and is still open. As an index of events, this would slow every write.'),
      ('events_set_aside', 'event_seq', 'See events.'),
      ('events_set_aside', 'subject', 'The event''s subject. Ordered subscriptions hold its later jobs.'),
      ('events_set_aside', 'retry_at', 'When a relay tries again; NULL if the event is poisoned.'),

      ('subscriptions', null, 'Who gets which events, and how.'),
      ('subscriptions', 'id', 'Also decides the shard of its jobs.'),
      ('subscriptions', 'name', 'The name in commands and functions.'),
      ('subscriptions', 'kind', 'How its jobs are delivered. The stream has the kind sse.'),
      ('subscriptions', 'state', 'Unless it is active, its jobs are held.'),
      ('subscriptions', 'types', 'Patterns of the event types that it wants.'),
      ('subscriptions', 'scope', 'The tenant, as rowbell.scope_of stores it; NULL for all.'),
      ('subscriptions', 'condition', 'Only events whose data satisfies it get a job.'),
      ('subscriptions', 'coalesce', 'Whether the last event of a subject in a batch stands for the earlier ones.'),
      ('subscriptions', 'ordered', 'Whether the jobs of a subject are delivered one at a time, in order.'),
      ('subscriptions', 'settings', 'The options of its kind. They may contain credentials.'),
      ('subscriptions', 'secrets', 'Newest first: plain:... or sealed:..., after until=<time>; if it is being replaced.'),
      ('subscriptions', 'created_at', 'When it was added.'),
      ('subscriptions', 'condition_aside', 'The condition was too slow or is not allowed, and is no longer evaluated.'),
      ('subscriptions', 'seal_id', 'Sealed secrets open only with this id. It never changes.'),
      ('subscriptions', 'owner', 'Members of this role may change it. A name, because a restore changes OIDs.'),
      ('subscriptions', 'chosen_by', 'The role that chose a worker''s types and scope; NULL for an operator.'),

      ('routes', null, 'Which subscriptions want which type. Triggers maintain it, so that a relay matches by an index.'),
      ('routes', 'type_id', 'A type that matches the subscription''s patterns.'),
      ('routes', 'subscription_id', 'The subscription.'),
      ('routes', 'scope', 'A copy of its scope; NULL for all.'),

      ('subscription_state', null, 'What changes often about a subscription: its health, and where its ordered claims start.'),
      ('subscription_state', 'subscription_id', 'The subscription.'),
      ('subscription_state', 'not_before', 'The receiver has asked for a pause until then (Retry-After).'),
      ('subscription_state', 'failing_since', 'When the current outage began; NULL after a success.'),
      ('subscription_state', 'last_success_at', 'The last delivery. A success updates it at most once a second.'),
      ('subscription_state', 'last_failure_at', 'The last failed attempt.'),
      ('subscription_state', 'last_error', 'The error of that attempt.'),
      ('subscription_state', 'alerted_at', 'The last alert about its poisoned jobs.'),
      ('subscription_state', 'order_mark', 'No job below this seq is open, or will be.'),
      ('subscription_state', 'order_sample', 'The newest seq at the last sample: the limit for the next top.'),
      ('subscription_state', 'order_sample_xact', 'Only transactions before this one can add an event below order_sample.'),
      ('subscription_state', 'order_top', 'No job below this seq is ready or running, until a parked seq moves or a writer ends.'),
      ('subscription_state', 'order_parked', 'The seqs below the top that wait or are set aside, ascending.'),
      ('subscription_state', 'order_writers', 'The running transactions that can add an event below the top.'),
      ('subscription_state', 'order_floors', 'For each of these writers, the lowest seq that it may have taken.'),

      ('jobs', null, 'Ready and running jobs. '
       'A delivered job is deleted. It has only a primary key, so that a claim is a HOT update (docs/decisions/0002-jobs.md).'),
      ('jobs', 'subscription_id', 'The subscription to deliver to.'),
      ('jobs', 'event_seq', 'The event to deliver.'),
      ('jobs', 'lease_until', 'The job is running until then. NULL or in the past: it is ready.'),
      ('jobs', 'lease_token', 'Identifies the claim. Only its holder can end the attempt.'),
      ('jobs', 'attempts', 'How many attempts have begun.'),
      ('jobs', 'uncounted', 'How many of them use up no retry, such as lost and manual ones.'),
      ('jobs', 'lost', 'How many attempts in a row ended with an expired lease.'),
      ('jobs', 'lost_alone', 'How many of those were the only delivery of their process.'),

      ('jobs_waiting', null, 'Jobs that cannot be claimed now. They have their own table, so that claims never read them.'),
      ('jobs_waiting', 'subscription_id', 'The subscription to deliver to.'),
      ('jobs_waiting', 'event_seq', 'The event to deliver.'),
      ('jobs_waiting', 'state', 'Why it is here: see docs/reference/settings.md.'),
      ('jobs_waiting', 'run_at', 'When a waiting job becomes ready.'),
      ('jobs_waiting', 'attempts', 'How many attempts were made.'),
      ('jobs_waiting', 'last_class', 'The class of the last attempt.'),
      ('jobs_waiting', 'uncounted', 'How many of the attempts use up no retry.'),
      ('jobs_waiting', 'subject', 'The event''s subject, for ordered subscriptions only.'),
      ('jobs_waiting', 'blocked', 'It is held behind an earlier job of its subject.'),

      ('attempts', null, 'One row for each attempt to deliver a job, including lost ones. It has no key, which would slow every delivery.'),
      ('attempts', 'subscription_id', 'The job''s subscription.'),
      ('attempts', 'event_seq', 'The job''s event.'),
      ('attempts', 'attempt', 'Its number within the job, from 1.'),
      ('attempts', 'manual', 'Whether a person asked for it.'),
      ('attempts', 'started_at', 'When it began. For a lost attempt: when the loss was noticed.'),
      ('attempts', 'dns_ms', 'Time for the name lookup. Each time is NULL if its step was not reached.'),
      ('attempts', 'connect_ms', 'Time for connecting; 0 on a connection that was kept.'),
      ('attempts', 'tls_ms', 'Time for the TLS handshake; 0 on a connection that was kept.'),
      ('attempts', 'first_byte_ms', 'Time from the start to the first byte of the answer.'),
      ('attempts', 'total_ms', 'Time from the start to the end.'),
      ('attempts', 'status', 'The HTTP status; NULL if there was no answer.'),
      ('attempts', 'class', 'How it ended: see docs/reference/settings.md.'),
      ('attempts', 'peer', 'The receiver''s address and port.'),
      ('attempts', 'response_head', 'The beginning of the answer''s body, as text.'),
      ('attempts', 'alone', 'For a lost attempt: it was the only delivery of its process.'),
      ('attempts', 'error', 'One line for people; NULL after a success.'),
      ('attempts', 'code', 'The exact failure, if class and status do not tell it. Read it with rowbell.attempt_code.'),

      ('worker_slots', null,
       'A worker subscription with max_in_flight has that many slots. A slot is in use while the lease that it names is valid.'),
      ('worker_slots', 'subscription_id', 'The subscription.'),
      ('worker_slots', 'slot', 'Its number within the subscription.'),
      ('worker_slots', 'event_seq', 'The job that took it last.'),
      ('worker_slots', 'lease_token', 'The lease of that job.'),

      ('streams', null, 'The stream that gateways serve. Its row has the id 1.'),
      ('streams', 'id', 'The number that stream_log stores.'),
      ('streams', 'name', 'For people.'),
      ('streams', 'subscription_id', 'The subscription whose jobs are appended to it.'),
      ('streams', 'timeline', 'The WAL timeline of the last append. After a change, positions jump ahead.'),
      ('streams', 'system_identifier', 'The cluster of the last append. After a change, positions jump ahead.'),

      ('stream_log', null, 'The row changes in the order in which clients get them. Gateways replay from it. It is never empty.'),
      ('stream_log', 'stream_id', 'See streams.'),
      ('stream_log', 'position', 'The id that clients see: rising, with gaps, and based on the clock in microseconds.'),
      ('stream_log', 'prev', 'The position of the entry before it, so that a gateway notices a missing entry.'),
      ('stream_log', 'event_seq', 'The event that it was made from.'),
      ('stream_log', 'scope', 'The event''s scope.'),
      ('stream_log', 'name', 'The published name of the table.'),
      ('stream_log', 'key', 'The key of the row; NULL for the whole table.'),
      ('stream_log', 'op', 'create, update or delete.'),
      ('stream_log', 'appended_at', 'When it was appended, for pruning.'),

      ('stream_keys', null, 'The keys that sign messages on Redis, so that access to Redis is not enough to forge one.'),
      ('stream_keys', 'id', 'The number by which a message names its key.'),
      ('stream_keys', 'key', 'The secret.'),
      ('stream_keys', 'created_at', 'When it was added. It signs only after all processes have had time to read it.'),

      ('search', null, 'The documents of index subscriptions with the target postgres, one for each row.'),
      ('search', 'subscription_id', 'The index subscription.'),
      ('search', 'name', 'The published name of the table.'),
      ('search', 'key', 'The key of the row, as in events.'),
      ('search', 'scope', 'The scope of the row.'),
      ('search', 'document', 'The chosen columns.'),
      ('search', 'content', 'The words that are searched.'),
      ('search', 'event_seq', 'The document includes every change up to this event.'),
      ('search', 'indexed_at', 'When it was written.'),

      ('index_walks', null, 'The progress of indexing a whole table. Each step commits, so that another process can continue.'),
      ('index_walks', 'subscription_id', 'The index subscription.'),
      ('index_walks', 'name', 'The published name of the table.'),
      ('index_walks', 'phase', 'Waiting for older transactions, indexing the rows, removing stale documents, or done.'),
      ('index_walks', 'mark', 'The newest seq when it began. The walk includes every change up to this event.'),
      ('index_walks', 'mark_xact', 'The walk waits until all transactions before this one have ended.'),
      ('index_walks', 'after_key', 'The rows or documents up to this key are done.'),
      ('index_walks', 'rows_done', 'How many rows are done.'),
      ('index_walks', 'rows_expected', 'The planner''s estimate of the table''s rows.'),
      ('index_walks', 'started_at', 'When it began.'),
      ('index_walks', 'updated_at', 'When it last made progress.'),
      ('index_walks', 'covered_to', 'The mark of the last finished walk. Events up to it need no new one.'),
      ('index_walks', 'refused', 'How many rows got no document.'),
      ('index_walks', 'refused_rows', 'Key and reason of the first 20 of them.'),
      ('index_walks', 'warning', 'What is wrong with the mapping of the index in the search engine.'),

      ('truncating', null, 'A TRUNCATE of a table tree that is running now, so that it makes only one event. '
       'A setting would not do: a writer could change it.'),
      ('truncating', 'published_id', 'See published.'),
      ('truncating', 'xact', 'The transaction that truncates.'),
      ('truncating', 'left_to_skip', 'How many triggers of partitions and children are still to fire.'),

      ('publish_defaults', null,
       'At most one row: defaults for rowbell.publish. Writers read installation, so adding a column there would make them wait.'),
      ('publish_defaults', 'webhook', 'Whether events of newly published tables may be sent to webhooks.'),
      ('publish_defaults', 'singleton', 'Allows only one row.'),

      ('caller_key', null, 'One row: the key for the tickets of rowbell.caller. No role is granted access.'),
      ('caller_key', 'key', 'The secret.'),
      ('caller_key', 'singleton', 'Allows only one row.'),

      ('housekeeping', null, 'One row for each chore of the housekeeper that fails, until it succeeds. rowbell.doctor() shows them.'),
      ('housekeeping', 'chore', 'Its name.'),
      ('housekeeping', 'failing_since', 'The first failure.'),
      ('housekeeping', 'failed_at', 'The last failure.'),
      ('housekeeping', 'failures', 'How many there were.'),
      ('housekeeping', 'error', 'The last error.'),

      ('alerts_pending', null, 'Poisoned jobs that no alert has reported yet. Processes only append, so they never wait for each other.'),
      ('alerts_pending', 'subscription_id', 'The subscription of the jobs.'),
      ('alerts_pending', 'data', 'As in the alert: jobs, class and seqs.'),

      ('backlog_alerts', null, 'The backlog alerts of the last hour, so that they are not repeated.'),
      ('backlog_alerts', 'subject', 'The subject of the alert.'),
      ('backlog_alerts', 'alerted_at', 'When it was recorded.'),

      ('heartbeats', null, 'The last heartbeat of each process. Read it through rowbell.processes. Delivery does not depend on it.'),
      ('heartbeats', 'program', 'rowbell-relay, rowbell-dispatcher or rowbell-gateway.'),
      ('heartbeats', 'id', 'Random, because host and pid are not unique among containers.'),
      ('heartbeats', 'host', 'Its host name.'),
      ('heartbeats', 'pid', 'Its process id on that host.'),
      ('heartbeats', 'version', 'Its version.'),
      ('heartbeats', 'started_at', 'Its first heartbeat.'),
      ('heartbeats', 'seen_at', 'Its last heartbeat.'),
      ('heartbeats', 'backend_pid', 'The process id of its session; NULL behind a pooler.'),
      ('heartbeats', 'clock_offset_seconds', 'How far its clock is ahead of the database''s.'),
      ('heartbeats', 'gauges', 'A few lines of its metrics.'),

      ('history', null, 'One sample for each minute of the last week, for `rowbell history` and the console.'),
      ('history', 'sampled_at', 'When it was taken.'),
      ('history', 'oldest_due_seconds', 'How long the oldest due event or job had waited.'),
      ('history', 'failing', 'How many subscriptions were failing.'),
      ('history', 'backlog', 'How many events and jobs were still to be delivered.'),
      ('history', 'delivered', 'Successful attempts that ended in the minute before.'),
      ('history', 'failed', 'Other attempts that ended in that minute.'),
      ('history', 'p99_ms', 'The 99th percentile of the durations of both; NULL if there were none.'),
      ('history', 'events_per_second', 'Since the previous sample; NULL if there is none.'),
      ('history', 'last_seq', 'The newest event.'),

      -- The comment of this table itself holds data: see migrations/bootstrap.sql.
      ('migrations', 'name', 'The name of the file, without its extension.'),
      ('migrations', 'version', 'The number of a migration; NULL for a file that is applied again when it changes.'),
      ('migrations', 'compatible_from', 'Programs built for this schema version or a later one can run on it.'),
      ('migrations', 'checksum', 'SHA-256 of the file.'),
      ('migrations', 'applied_at', 'When it was last applied.')
    ) as v(table_name, column_name, comment)
    join pg_class c on c.relnamespace = 'rowbell'::regnamespace and c.relname = v.table_name
    left join pg_attribute a on a.attrelid = c.oid and a.attname = v.column_name
   where v.comment is distinct from
         case when v.column_name is null then obj_description(c.oid, 'pg_class') else col_description(c.oid, a.attnum) end
   group by c.oid
  loop
    begin
      execute format('lock table %s in share update exclusive mode nowait', wanted.relation);
      execute wanted.commands;
    exception when lock_not_available then
      null;
    end;
  end loop;
end $$;
