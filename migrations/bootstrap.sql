-- The schema, and the record of what was applied. Runs at every `rowbell migrate`, before anything else. Where roles are wanted it
-- ends as rowbell_owner, so that all that follows is made by it; a login may be allowed to become that role without having its
-- rights before. Otherwise the migrating role is the owner. verify.sql has already checked the existing objects.
do $$
declare
  roles constant boolean := current_setting('rowbell.no_roles', true) is distinct from 'on';
begin
  if to_regnamespace('rowbell') is null then
    create schema rowbell;   -- never IF NOT EXISTS: what somebody else makes meanwhile is not ours
  end if;
  perform set_config('rowbell.migrating_role', current_setting('role'), true);
  if roles then
    -- The new schema, or an empty one that this login made before.
    if exists (select from pg_namespace n where n.nspname = 'rowbell' and pg_get_userbyid(n.nspowner) = current_user) then
      alter schema rowbell owner to rowbell_owner;
    end if;
    set local role rowbell_owner;
  end if;
  if to_regclass('rowbell.migrations') is null then
    create table rowbell.migrations (
      name            text primary key,     -- 0001_outbox, functions/publish, grants
      version         int unique,           -- the number of a table migration; NULL for what is re-applied when it changes
      compatible_from int,                  -- the oldest program that may run on this version
      checksum        text not null,        -- SHA-256 of the file
      applied_at      timestamptz not null default now()
    );
  end if;
  -- A dump without data (structure.sql) was loaded: the tables are there, and the table's comment says which.
  insert into rowbell.migrations (name, version, compatible_from, checksum)
    select r.n[1], r.n[2]::int, r.n[3]::int, r.n[4]
      from regexp_matches(obj_description('rowbell.migrations'::regclass, 'pg_class'), '^([0-9]{4}_[a-z0-9_]+) ([0-9]+) ([0-9]+) ([0-9a-f]{64})$', 'gn') as r(n)
     where not exists (select from rowbell.migrations);
end $$;
