-- Existing rows can be sent to a webhook or a worker (schema/backfill/).
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

alter table rowbell.index_walks
  add column if not exists published_id int,
  add column if not exists version_mark bigint,
  add column if not exists shape text,
  add column if not exists rows_sent bigint not null default 0;

create table if not exists rowbell.backfills (
  subscription_id int primary key references rowbell.subscriptions (id) on delete cascade,
  paused          boolean not null default false,
  rate            float8,
  due_at          timestamptz not null default now(),
  stepped_at      timestamptz not null default now(),
  step_rows       int not null default 20,
  first_seq       bigint not null default 0,
  last_seq        bigint not null default 0,
  waits_for       text,
  error           text
) with (fillfactor = 50);

-- After a dump without data, seed.sql adds the types.
insert into rowbell.event_types (type, description, webhook)
  select n.type, n.description, false
    from (values ('rowbell.backfill.read', 'An existing row, for the subscription that asked for a backfill'),
                 ('rowbell.backfill.done', 'A backfill has delivered the rows of a table')) as n (type, description)
   where exists (select from rowbell.installation) and not exists (select from rowbell.event_types t where t.type = n.type);
