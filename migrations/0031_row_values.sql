-- Events can carry row values and the writer's context (schema/capture/capture_values.sql).
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

alter table rowbell.published
  add column if not exists include name[],
  add column if not exists context boolean not null default false;

create table if not exists rowbell.event_values (
  event_seq       bigint not null,
  subscription_id int not null default 0,
  published_id    int,
  mark            bigint,
  turn            bigint not null default 0,
  place           int,
  columns         text[],
  old             jsonb[],
  new             jsonb[],
  unchanged       text[],
  context         text,
  traceparent     text,
  primary key (event_seq, subscription_id)
);

-- Default privileges that were meant for the other tables must not open this one.
do $$
declare
  grantee regrole;
begin
  for grantee in
      select distinct a.grantee from pg_class c cross join aclexplode(c.relacl) a
       where c.oid = 'rowbell.event_values'::regclass and a.grantee not in (0, c.relowner) loop
    execute format('revoke all on rowbell.event_values from %s', grantee);
  end loop;
end $$;
