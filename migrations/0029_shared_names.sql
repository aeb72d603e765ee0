-- Tables of several schemas can share a name (schema/capture/shared_names.sql). Publishing stays fast with many tables.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

alter table rowbell.published
  add column if not exists tenant name,
  drop constraint if exists published_name_key;
create unique index if not exists published_name on rowbell.published (name, coalesce(tenant, ''));
create index if not exists published_relation_oid on rowbell.published (relation_oid);
create index if not exists published_relation_name on rowbell.published (relation_name, relation_schema);
create index if not exists published_parted on rowbell.published (id) where parts <> '{}';

create table if not exists rowbell.capture_made (
  published_id int primary key references rowbell.published (id) on delete cascade,
  fingerprint  text not null
);
