-- What keeps some statements from reading more as the tables grow (docs/decisions/0006).
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- Building an index stops deliveries while it reads the table. For a large table, the operator builds it first, without that lock.
do $$
declare
  definition constant text := 'jobs_waiting_blocked on rowbell.jobs_waiting (subscription_id, subject) where blocked';
begin
  if (select i.indisvalid from pg_index i where i.indexrelid = to_regclass('rowbell.jobs_waiting_blocked')) then
    return;
  end if;
  if pg_relation_size('rowbell.jobs_waiting') > pg_size_bytes('64 MB') then
    raise exception 'rowbell.jobs_waiting is too large to index under a lock' using errcode = 'object_not_in_prerequisite_state',
      hint = format('Run "create index concurrently %s", then migrate again.', definition);
  end if;
  execute 'create index ' || definition;
end $$;

-- With statistics of an empty table, the planner scans all of this index to find one seq. It cannot do that with a partial index.
-- A large table keeps the old index.
do $$
begin
  if pg_relation_size('rowbell.events_set_aside') <= pg_size_bytes('16 MB') then
    drop index rowbell.events_set_aside_subject;
    create index events_set_aside_subject on rowbell.events_set_aside (subject, event_seq) where subject is not null;
  end if;
end $$;

-- See functions/ordering.sql.
alter table rowbell.subscription_state
  add column order_mark        bigint not null default 0,   -- no job below this seq is open, or will be
  add column order_sample      bigint not null default 0,   -- the limit for the next mark,
  add column order_sample_xact xid8;                        -- valid when all transactions up to this one have ended

-- The backlog alerts of the last hour.
create table rowbell.backlog_alerts (
  subject    text primary key,
  alerted_at timestamptz not null default now()
);
