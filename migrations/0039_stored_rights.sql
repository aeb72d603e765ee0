-- Who stored what under which rights, and the parents that a job of a join has found.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

alter table rowbell.managed add origin jsonb;
alter table rowbell.join_steps add parents text[];
alter table rowbell.subscriptions add steered_by name[];

create table rowbell.document_sources (
  subscription_id int not null references rowbell.subscriptions on delete cascade,
  name            text not null,
  mark            bigint not null,
  reader          name,
  catalog         int not null,
  tables          jsonb not null
);
create index document_sources_index on rowbell.document_sources (subscription_id, name);
alter table rowbell.document_sources replica identity full;

-- A dispatcher that was granted its rights by hand goes on writing documents.
do $$
declare
  grantee regrole;
begin
  for grantee in
      select distinct a.grantee from pg_class c cross join aclexplode(c.relacl) a
       where c.oid = 'rowbell.search'::regclass and a.privilege_type = 'INSERT'
         and a.grantee not in (0, c.relowner) loop
    execute format('grant select, insert, update, delete on rowbell.document_sources to %s', grantee);
  end loop;
end $$;

-- Internal functions whose parameters have changed, or that are gone. upgrade_after.sql finds them by their new names.
do $$
declare
  earlier record;
begin
  for earlier in
      select f.oid::regprocedure as signature, f.proname from pg_proc f
       where f.pronamespace = 'rowbell'::regnamespace
         and f.proname = any ('{
           values_members, values_of_job, values_read, values_shaped, values_share,
           publish_keep_values, timers_claim, timers_fire_claimed, timers_step}') loop
    execute format('alter function %s rename to %I', earlier.signature, earlier.proname || '_before_39');
  end loop;
end $$;
