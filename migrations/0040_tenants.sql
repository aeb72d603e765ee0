-- Answers that may quote row values, and what a subscription remembers of its earlier bodies.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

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

-- Internal functions whose parameters have changed, or that are gone. upgrade_after.sql finds them by their new names.
do $$
declare
  earlier record;
begin
  for earlier in
      select f.oid::regprocedure as signature, f.proname from pg_proc f
       where f.pronamespace = 'rowbell'::regnamespace and f.proname = any ('{search_for}') loop
    execute format('alter function %s rename to %I', earlier.signature, earlier.proname || '_before_40');
  end loop;
end $$;
