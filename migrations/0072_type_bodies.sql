-- A type can have a body, which the webhooks of its owner send. Those that exist keep the bodies that they have.
-- compatible_from: 68
-- Runs once, as the schema's owner, in one transaction.

create table rowbell.type_bodies (
  type       text primary key,
  body       text,
  changed_at timestamptz not null default clock_timestamp()
);

-- The first default is that of the present rows, and rewrites none of them.
alter table rowbell.subscriptions add column keeps_body boolean not null default true;
alter table rowbell.subscriptions alter column keeps_body set default false;
