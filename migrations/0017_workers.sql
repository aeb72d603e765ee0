-- Worker subscriptions, and the installation's default for webhooks of published tables.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- The checks are not validated, because the existing rows passed stricter ones.
alter table rowbell.subscriptions drop constraint subscriptions_kind_check,
  add constraint subscriptions_kind_check check (kind in ('webhook', 'index', 'sse', 'worker')) not valid,
  add column chosen_by name;   -- the role that chose a worker's types and scope; NULL: an operator

alter table rowbell.attempts drop constraint attempts_class_check,
  add constraint attempts_class_check check (class in ('delivered', 'dns', 'connect', 'tls', 'timeout', 'http_4xx', 'http_5xx', 'rejected',
                                                       'lost', 'egress_denied', 'condition', 'aborted', 'failed')) not valid;

-- A worker subscription with max_in_flight has that many slots. A slot is in use while the lease that it names is valid.
create table rowbell.worker_slots (
  subscription_id int not null references rowbell.subscriptions on delete cascade,
  slot            int not null,
  event_seq       bigint not null default 0,
  lease_token     bigint not null default 0,
  primary key (subscription_id, slot)
) with (fillfactor = 30);

-- At most one row. Writers read rowbell.installation, so adding a column there would make them wait.
create table rowbell.publish_defaults (
  webhook   boolean not null,
  singleton boolean primary key default true check (singleton)
);
