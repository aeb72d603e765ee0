-- What Rowbell remembers of a published table, to notice changes that fire no trigger (schema/capture/catch_up.sql).
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

alter table rowbell.published
  add column if not exists shape jsonb,
  add column if not exists former_names text[] not null default '{}',
  add column if not exists scope_lost boolean not null default false;
