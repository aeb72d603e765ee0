-- What Rowbell remembers about changed columns, the jobs of joins, and the rights to stored data.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- The generator of capture functions takes a row of this table, so another table cannot serve.
alter table rowbell.published
  add sources    name[],
  add renamed    jsonb not null default '{}',
  add reused_seq bigint,
  add cluster    bigint;

alter table rowbell.managed add origin jsonb;

create table rowbell.rewrites (
  event_seq    bigint primary key,
  published_id int not null,
  columns      text[],
  suspects     text[],
  cause        text not null
);

-- Schema 35 keeps these in event_values, where they stay until the events are pruned. A continuation from then has no
-- links here, so it causes a walk.
create table rowbell.join_steps (
  event_seq       bigint not null,
  subscription_id int not null,
  links           jsonb[],
  parents         text[],
  primary key (event_seq, subscription_id)
);

-- Links are row values, so default privileges that were meant for the other tables must not open this one.
do $$
declare
  grantee regrole;
begin
  for grantee in
      select distinct a.grantee from pg_class c cross join aclexplode(c.relacl) a
       where c.oid = 'rowbell.join_steps'::regclass and a.grantee not in (0, c.relowner) loop
    execute format('revoke all on rowbell.join_steps from %s', grantee);
  end loop;
end $$;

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
