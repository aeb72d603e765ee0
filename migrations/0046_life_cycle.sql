-- Endpoints tell of their outages, and their undelivered events can expire.
-- compatible_from: 41
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- These internal functions are gone, or have other parameters or results. upgrade_after.sql drops them.
do $$
declare
  earlier record;
begin
  for earlier in
      select f.oid::regprocedure as signature, f.proname from pg_proc f
       where f.pronamespace = 'rowbell'::regnamespace and f.proname in (
         'backlog_rows', 'comparison_faults', 'condition_check', 'doctor_jobs', 'doctor_merged', 'doctor_report',
         'input_body', 'job_counts', 'portal_test') loop
    execute format('alter function %s rename to %I', earlier.signature, earlier.proname || '_before_46');
  end loop;
end $$;

alter table rowbell.subscriptions add column own_alerts boolean not null default false;
create index subscriptions_own_alerts on rowbell.subscriptions (id) where own_alerts;
alter table rowbell.subscription_state add column last_class text;
create table rowbell.outages (
  subscription_id int primary key references rowbell.subscriptions on delete cascade,
  began_at        timestamptz not null,
  announced_at    timestamptz not null default now(),
  ended           boolean not null default false
);

-- The following tables have no foreign keys, so that a change of a subscription never waits for a dispatcher.
create table rowbell.expiries (
  subscription_id int primary key,
  began_at        timestamptz not null,
  reached_seq     bigint not null,
  expired         bigint not null,
  unannounced     bigint not null,
  announced_at    timestamptz not null
);
create index expiries_unannounced on rowbell.expiries (announced_at) where unannounced > 0;
create table rowbell.expiry_restarts (
  event_seq       bigint not null,
  restarted_at    timestamptz not null,
  subscription_id int not null,
  primary key (event_seq, subscription_id)
);

create table rowbell.endpoint_tests (
  event_seq       bigint primary key,
  subscription_id int not null,
  attempt         smallint not null,
  lease_until     timestamptz
);

create table rowbell.endpoint_batches (
  sent_at         timestamptz not null,
  subscription_id int not null,
  id              text collate "C" not null,
  seqs            bigint[] not null,
  primary key (subscription_id, id)
);
create index endpoint_batches_age on rowbell.endpoint_batches (sent_at);
