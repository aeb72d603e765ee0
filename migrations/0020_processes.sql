-- The last heartbeat of each process, for `rowbell status` and `rowbell doctor`. Delivery does not depend on this table.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

create table rowbell.heartbeats (
  program              text not null,
  id                   bigint not null,   -- random; host and pid are not unique among containers
  host                 text not null,
  pid                  int not null,
  version              text not null,
  started_at           timestamptz not null default now(),
  seen_at              timestamptz not null default now(),
  backend_pid          int,               -- NULL behind a pooler
  clock_offset_seconds bigint not null,   -- ahead of the database
  gauges               text not null,     -- a few lines of its /metrics
  primary key (program, id)
) with (fillfactor = 50);
