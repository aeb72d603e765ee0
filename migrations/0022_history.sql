-- One sample per minute of the last hour, for `rowbell history` and the console's charts (functions/history.sql).
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

create table rowbell.history (
  sampled_at         timestamptz primary key,
  oldest_due_seconds bigint not null,
  failing            bigint not null,   -- subscriptions
  backlog            bigint not null,   -- events and jobs that are still to be delivered
  delivered          bigint not null,   -- attempts that ended in the minute before the sample
  failed             bigint not null,
  p99_ms             real,              -- of those attempts; NULL if there were none
  events_per_second  real,              -- since the previous sample; NULL if there is none
  last_seq           bigint not null    -- the newest event
);
