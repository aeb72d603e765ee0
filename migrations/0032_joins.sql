-- An index can join tables, and then gets their events too (schema/index/join_read.sql).
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

alter table rowbell.routes add column if not exists joined boolean not null default false;
