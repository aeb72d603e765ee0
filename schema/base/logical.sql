-- What logical replication fills in this database.

-- True if this database copies Rowbell's tables from another. Its events then arrive with the rows.
create or replace function rowbell.is_logical_copy() returns boolean
language sql stable
return exists (select from pg_subscription_rel r join pg_class c on c.oid = r.srrelid
                where c.relnamespace = 'rowbell'::regnamespace);
