-- The schemas and examples of declared types.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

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

-- Operators and dispatchers that were granted their rights by hand go on working.
do $$
declare
  needed record;
begin
  for needed in
      select distinct n.added, a.grantee::regrole
        from (values ('rowbell.timers'::regclass, 'cron', 'select (last_run_at, last_seq) on rowbell.timers'),
                     ('rowbell.history', 'backlog', 'select on rowbell.subscription_history'),
                     ('rowbell.index_walks', 'phase', 'select on rowbell.backfills'),
                     ('rowbell.published', 'name', 'select (file, published_id, subscription_id) on rowbell.managed'))
             as n (relation, known, added)
        join pg_class c on c.oid = n.relation
        join pg_attribute t on t.attrelid = c.oid and t.attname = n.known
       cross join aclexplode(c.relacl || t.attacl) a
       where a.privilege_type = 'SELECT' and a.grantee not in (0, c.relowner) loop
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
       where f.pronamespace = 'rowbell'::regnamespace and f.proname = any ('{recent_outcomes}') loop
    execute format('alter function %s rename to %I', earlier.signature, earlier.proname || '_before_40');
  end loop;
end $$;
