-- An object type ends at a seq, builders keep their plans, and one read of a root covers its waiting children.
-- compatible_from: 58
-- Runs once, as the schema's owner, in one transaction.

create table rowbell.ended_types (
  type_id         int not null,
  subscription_id int not null,
  source          jsonb not null,
  settings        jsonb not null,
  after_seq       bigint not null,
  until_seq       bigint not null,
  doubts_until    timestamptz,
  ended_by        xid8 not null default pg_current_xact_id(),
  writers_below   xid8,
  primary key (subscription_id, type_id, after_seq)
);

alter table rowbell.objects_made add column seen pg_snapshot;

alter type rowbell.object_change rename attribute type_id to plan;
alter type rowbell.object_change add attribute links jsonb, add attribute is_cut boolean;

create type rowbell.object_plan as (
  place int, declared rowbell.object_types, reader rowbell.subscriptions, root rowbell.published, members text[],
  sources jsonb, fault text, privacy_fault text);
