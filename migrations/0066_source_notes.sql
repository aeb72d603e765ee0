-- Objects and kept answers name a note of their sources, instead of repeating it. Existing rows stay as they are.
-- compatible_from: 58
-- Runs once, as the schema's owner, in one transaction.

create table rowbell.source_notes (
  noted_by xid8 not null default pg_current_xact_id(),
  digest   text collate "C" not null,
  sources  jsonb not null,
  primary key (digest, noted_by)
);
