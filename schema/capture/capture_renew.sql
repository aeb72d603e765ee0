-- After an upgrade, each table gets new capture functions in a transaction of its own
-- (cli/migrate/sql/migration_renewals.sql). Until then the functions of the earlier release capture its changes, and
-- the table has no row in capture_made.

-- Writes the capture functions of one publication again, unless another session has done so. No writer waits for it.
create or replace function rowbell.capture_renew(published_id int) returns void
language plpgsql set search_path = pg_catalog, pg_temp set jit = off as $$
#variable_conflict use_variable
declare
  publication rowbell.published;
begin
  perform pg_advisory_xact_lock(:LOCK_PUBLICATION, 0);
  select * into publication from rowbell.published_tables() t
   where t.id = published_id and t.relation is not null
     and not exists (select from rowbell.capture_made m where m.published_id = t.id);
  if not found then
    return;
  end if;
  begin
    perform rowbell.capture_create(publication);
  exception when syntax_error_or_access_rule_violation or data_exception then
    raise warning 'rowbell: table % keeps the capture functions of the earlier release: %',
      publication.relation, sqlerrm
      using hint = 'Run rowbell doctor.';
  end;
end $$;
