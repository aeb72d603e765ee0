-- What Rowbell remembers about changed columns, and about the jobs of joins.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- The generator of capture functions takes a row of this table, so another table cannot serve.
alter table rowbell.published
  add sources    name[],
  add renamed    jsonb not null default '{}',
  add reused_seq bigint,
  add cluster    bigint;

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
