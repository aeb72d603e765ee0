-- The runs of schedules, each tenant's order, kept answers, the schemas of types, and each subscription's history.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

alter table rowbell.subscriptions add order_by_scope boolean not null default false;
alter table rowbell.timers add latest_only boolean not null default false;

-- A foreign key would slow down the firing of every timer. A row goes with its event at the latest.
create table rowbell.schedule_runs (
  event_seq bigint primary key,
  timer_id  uuid not null
);
create index schedule_runs_timer on rowbell.schedule_runs (timer_id);

-- Earlier changes are not known, so the upgrade counts as one.
alter table rowbell.subscriptions add body_changed_at timestamptz default now(), add once_included text[];
alter table rowbell.subscriptions alter body_changed_at drop default;

create table rowbell.answers (
  event_seq       bigint not null,
  subscription_id int not null,
  started_at      timestamptz not null,
  published_ids   int[] not null,
  columns         text[] not null,
  answer          text not null,
  primary key (event_seq, subscription_id, started_at)
);

-- A foreign key would lock event_types. Types are never deleted.
create table rowbell.type_schemas (
  type    text primary key,
  schema  jsonb,
  example jsonb
);

-- The last run of a schedule, and the history of each subscription.
alter table rowbell.timers add last_run_at timestamptz, add last_seq bigint;
alter table rowbell.history add has_subscriptions boolean not null default false;

-- It has no foreign key: the rows of a removed subscription expire like all others.
create table rowbell.subscription_history (
  step_minutes    int not null,
  subscription_id int not null,
  started_at      timestamptz not null,
  backlog         bigint not null,
  delivered       bigint not null,
  failed          bigint not null,
  p99_ms          real,
  primary key (step_minutes, started_at, subscription_id)
);

-- Processes and operators that were granted their rights by hand go on working.
do $$
declare
  needed record;
begin
  for needed in
      select distinct n.added, a.grantee::regrole
        from (values ('rowbell.events'::regclass, 'fanout', 'UPDATE', 'select (event_seq) on rowbell.schedule_runs'),
                     ('rowbell.events', 'fanout', 'UPDATE', 'select (order_by_scope) on rowbell.subscriptions'),
                     ('rowbell.timers', 'catch_up', 'SELECT',
                      'select (latest_only, last_run_at, last_seq) on rowbell.timers'),
                     ('rowbell.history', 'backlog', 'SELECT', 'select on rowbell.subscription_history'),
                     ('rowbell.index_walks', 'phase', 'SELECT', 'select on rowbell.backfills'),
                     ('rowbell.published', 'name', 'SELECT',
                      'select (file, published_id, subscription_id) on rowbell.managed'))
             as n (relation, known, privilege, added)
        join pg_class c on c.oid = n.relation
        join pg_attribute t on t.attrelid = c.oid and t.attname = n.known
       cross join aclexplode(c.relacl || t.attacl) a
       where a.privilege_type = n.privilege and a.grantee not in (0, c.relowner) loop
    execute format('grant %s to %s', needed.added, needed.grantee);
  end loop;
end $$;

-- Internal functions whose parameters have changed, or that are gone. upgrade_after.sql finds them by their new names.
do $$
declare
  earlier record;
begin
  for earlier in
      select f.oid::regprocedure as signature, f.proname from pg_proc f
       where f.pronamespace = 'rowbell'::regnamespace and f.proname = any ('{recent_outcomes, search_for}') loop
    execute format('alter function %s rename to %I', earlier.signature, earlier.proname || '_before_40');
  end loop;
end $$;
