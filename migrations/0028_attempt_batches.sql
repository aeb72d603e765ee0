-- Successful attempts share rows (schema/jobs/attempt_storage.sql), and the housekeeper forecasts the size of what it prunes.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- The name passes to a view, with the same grants.
do $$
declare
  granted record;
begin
  if to_regclass('rowbell.attempts_stored') is not null then
    return;
  end if;
  alter table rowbell.attempts rename to attempts_stored;
  create view rowbell.attempts as table rowbell.attempts_stored;
  for granted in
      select a.*, l.columns
        from pg_class c
       cross join lateral (select c.relacl, '' union all
                           select t.attacl, format('(%I)', t.attname) from pg_attribute t where t.attrelid = c.oid) as l (acl, columns)
       cross join aclexplode(l.acl) a
       where c.oid = 'rowbell.attempts_stored'::regclass and a.grantee <> c.relowner
         and a.privilege_type in ('SELECT', 'INSERT', 'UPDATE', 'DELETE') loop
    execute format('grant %s %s on rowbell.attempts to %s %s', granted.privilege_type, granted.columns,
                   case granted.grantee when 0 then 'public' else granted.grantee::regrole::text end,
                   case when granted.is_grantable then 'with grant option' end);
  end loop;
end $$;

alter table rowbell.attempts_stored
  add column if not exists batch_offsets smallint[],
  add column if not exists batch_first_byte_ms real[],
  add column if not exists batch_total_ms real[];

-- An existing installation decides for itself: its own views follow the table, and its own queries may rely on the index.
alter table rowbell.installation add column if not exists batch_attempts boolean not null default true;
update rowbell.installation set batch_attempts = false where current_setting('rowbell.upgraded_from')::int > 0;

create table if not exists rowbell.growth (
  name            text primary key,
  keep_ms         bigint not null,
  first_at        timestamptz not null,
  sampled_at      timestamptz not null,
  inserted        bigint not null,
  rows_per_second double precision not null,
  expected_bytes  bigint
);
