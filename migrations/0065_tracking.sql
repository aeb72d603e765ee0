-- A tracked type keeps each root's last object, and sends the difference.
-- compatible_from: 58
-- Runs once, as the schema's owner, in one transaction.

create table rowbell.trackers (
  subscription_id int primary key,
  begun_at        timestamptz,
  shape           bigint,
  due_at          timestamptz,
  last_tenant     text not null default '',
  tick_seq        bigint,
  problem         text,
  alerted         jsonb not null default '{}',
  walk_phase      text check (walk_phase in ('copies', 'rows')),
  walk_key        text,
  walk_seq        bigint,
  walk_asked_at   timestamptz,
  walk_due_at     timestamptz,
  next_walk_seq   bigint,
  moved_tenants   text[],
  rows_done       bigint not null default 0
) with (fillfactor = 20);

create table rowbell.tracked_copies (
  shape           bigint,
  event_seq       bigint,
  failed_seq      bigint,
  subscription_id int not null,
  key             text not null,
  scope           text,
  object          jsonb,
  primary key (subscription_id, key)
) with (fillfactor = 90);
create index tracked_copies_tenant on rowbell.tracked_copies (subscription_id, split_part(scope, chr(31), 1), key)
  where scope is not null;

create table rowbell.tracked_shapes (
  subscription_id int not null,
  shape           bigint not null,
  noted_by        xid8 not null default pg_current_xact_id(),
  outline         jsonb not null,
  sources         jsonb not null,
  primary key (subscription_id, shape, noted_by)
);

create table rowbell.due_roots (
  subscription_id int not null,
  key             text not null,
  tenant          text not null,
  first_seq       bigint not null,
  last_seq        bigint not null,
  since           timestamptz not null,
  due_at          timestamptz not null,
  primary key (subscription_id, key)
);
create index due_roots_time on rowbell.due_roots (subscription_id, due_at);
create index due_roots_tenant on rowbell.due_roots (subscription_id, tenant, due_at);

alter table rowbell.index_walks add column tracker_id int;
alter table rowbell.ended_types add column successor int;
alter type rowbell.object_plan add attribute outline jsonb, add attribute gates jsonb;
alter type rowbell.plan_step add attribute deletes text, add attribute former jsonb;
