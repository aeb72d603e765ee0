-- An erasure can select events by a text, protects each subject's last state, and is noted until it is complete.
-- compatible_from: 68
-- Runs once, as the schema's owner, in one transaction.

create table rowbell.erasures (
  began_at timestamptz not null,
  scope    text,
  subject  text,
  digest   bytea
);
alter table rowbell.erasures replica identity full;

alter type rowbell.erasure
  drop attribute named_deletes,
  add attribute has_text boolean,
  add attribute patient_until timestamptz,
  add attribute known_seq bigint,
  add attribute after_copy text[],
  add attribute groups jsonb,
  add attribute newest bigint,
  add attribute named_jobs text[],
  add attribute stale int[],
  add attribute holders int[],
  add attribute related text[],
  add attribute unbuilt text[],
  add attribute unfound int[];
