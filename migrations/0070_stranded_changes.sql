-- Live pages learn of the changes that a failure keeps from the stream.
-- compatible_from: 68
-- Runs once, as the schema's owner, in one transaction.

create table rowbell.stranded_changes (
  event_seq   bigint not null,
  builder     int,
  needs_reset boolean not null default false
);
create index stranded_changes_next on rowbell.stranded_changes (needs_reset, event_seq);
alter table rowbell.stranded_changes replica identity full;
