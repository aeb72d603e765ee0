-- rowbell.erase_events removes the values of a scope or a subject, and keeps the addresses.
-- compatible_from: 58
-- Runs once, as the schema's owner, in one transaction.

create table rowbell.erased_events (
  event_seq bigint primary key,
  erased_at timestamptz not null default now()
);

create type rowbell.erasure as (
  scope         text,
  subject       text,
  row_subject   text,
  is_forced     boolean,
  began_at      timestamptz,
  phases        text[],
  before_seq    bigint,
  lowest_seq    bigint,
  waiting_since timestamptz,
  has_events    boolean,
  tenants       text[],
  unscoped      text[],
  abandoned     int[],
  events        bigint,
  jobs          bigint,
  running       bigint,
  deletes       bigint,
  named_deletes text[]
);
