-- What logical replication fills in this database.

-- True if this database copies Rowbell's tables from another. Its events then arrive with the rows.
create or replace function rowbell.is_logical_copy() returns boolean
language sql stable
return exists (select from pg_subscription_rel r join pg_class c on c.oid = r.srrelid
                where c.relnamespace = 'rowbell'::regnamespace);

-- True if logical replication writes one of these tables, and brings no events with its rows. It fires no statement
-- triggers.
create or replace function rowbell.is_replicated(relations oid[]) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from pg_subscription_rel r where r.srrelid = any (relations)) and not rowbell.is_logical_copy();
end $$;
