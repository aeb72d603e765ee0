-- What lets the cost follow the events, however many subscriptions there are.
-- compatible_from: 41
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- These internal functions are gone, or have other parameters. upgrade_after.sql drops them.
do $$
declare
  earlier record;
begin
  for earlier in
      select f.oid::regprocedure as signature, f.proname from pg_proc f
       where f.pronamespace = 'rowbell'::regnamespace
         and f.proname in ('condition_despite_gaps', 'condition_inputs', 'remedies_joined', 'values_access',
                           'values_groups', 'values_read', 'values_readers', 'values_rows') loop
    execute format('alter function %s rename to %I', earlier.signature, earlier.proname || '_before_44');
  end loop;
end $$;

-- Conditions. upgrade_after.sql fills these columns, because that needs today's functions.
alter table rowbell.subscriptions add condition_columns text[] not null default '{}',
                                  add condition_sides text[] not null default '{}';

-- Answers.
create table rowbell.shared_answers (
  started_at      timestamptz not null,
  first_seq       bigint not null,
  subscription_id int not null,
  guarded         boolean not null,
  seqs            bigint[] not null,
  answer          text not null,
  primary key (started_at, subscription_id, first_seq)
);
alter table rowbell.answers alter answer drop not null;

-- Work that took too long. There is no key, so that no process waits for another's row.
create table rowbell.overruns (
  noted_at timestamptz not null,
  work     text not null
);
alter table rowbell.overruns replica identity full;

-- Changes of subscriptions.
create table rowbell.subscription_writes (
  subscription_id int primary key,
  xact            xid8 not null,
  removed_at      timestamptz
);
create index subscription_writes_xact on rowbell.subscription_writes (xact);
create index subscription_writes_removed on rowbell.subscription_writes (removed_at) where removed_at is not null;

-- Periodic work finds the few subscriptions that it concerns through these. `|| ''` hides the first from
-- other statements: with wrong statistics, they would prefer it to the primary key.
create index subscriptions_kind on rowbell.subscriptions ((kind || ''));
create index subscriptions_disabled on rowbell.subscriptions (id) where state = 'disabled';
create index subscriptions_ordered on rowbell.subscriptions (id) where ordered;
