-- Workers get the options fair and rate. Both have tables of their own, because an index on jobs would be built under
-- the migration's locks, and would cost every subscription.
-- compatible_from: 48
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

alter table rowbell.subscriptions add column takes_turns boolean not null default false;

create table rowbell.fair_queues (
  subscription_id int primary key,
  first_lap       bigint not null default 0,
  sampled_lap     bigint not null default 0,
  checked_seq     bigint not null default 0
) with (fillfactor = 30);

-- With a unique index, a relay's INSERT could wait for a worker's open transaction.
create table rowbell.turns (
  lap             bigint not null,
  event_seq       bigint not null,
  tenant          bigint not null,
  subscription_id int not null
);
alter table rowbell.turns replica identity full;
create index turns_order on rowbell.turns (subscription_id, lap, event_seq);
create index turns_tenant on rowbell.turns (tenant, lap);
create index turns_job on rowbell.turns (subscription_id, event_seq);

create table rowbell.permits (
  subscription_id int not null references rowbell.subscriptions on delete cascade,
  place           int not null,
  last_used       bigint not null default 0,
  used_at         timestamptz not null default '-infinity',
  primary key (subscription_id, place, used_at)
);

-- For relays whose logins were granted their rights by hand.
do $$
declare
  login regrole;
begin
  for login in
      select g.grantee
        from pg_class c join pg_attribute a on a.attrelid = c.oid cross join aclexplode(c.relacl || a.attacl) g
       where c.oid = 'rowbell.events'::regclass and a.attname = 'fanout' and g.privilege_type = 'UPDATE'
         and g.grantee not in (0, c.relowner) loop
    execute format('grant select (takes_turns) on rowbell.subscriptions to %s', login);
  end loop;
end $$;
