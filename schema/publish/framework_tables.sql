-- The tables in which frameworks keep their migrations and their sessions. A pattern leaves them out: a tool may create
-- its table of migrations only after the schema is loaded, and the key of a session is often the login cookie.

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Returns those of these tables that are a framework's, and what they hold.
create or replace function rowbell.framework_tables(relations oid[]) returns table (relation oid, holds text)
language plpgsql stable rows 3 set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  return query
\ir ../../cli/sql/framework_tables.sql
  ;
end $$;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Returns why a table that holds migrations or sessions had better not be published.
create or replace function rowbell.framework_table_risk(holds text) returns text
language sql immutable
return case holds
  when 'sessions' then 'its key may be a login cookie, and every subscriber of its events gets the key'
  when 'migrations' then 'its tool may drop it, or create it only after the rest of the schema' end;

-- Warns if a table is a framework's.
create or replace function rowbell.publish_warn_framework(relation regclass) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  holds constant text := (select f.holds from rowbell.framework_tables(array[relation::oid]) f);
begin
  if holds is not null then
    raise warning 'rowbell.publish: table % holds a framework''s %: %', relation, holds,
      rowbell.framework_table_risk(holds);
  end if;
end $$;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Says what a pattern does with the frameworks' tables among its matches: it leaves out some, and keeps those that are
-- published. Each tenant may have a table of the same name, so only the first of them is named.
create or replace function rowbell.tell_framework_tables(left_out oid[], kept oid[]) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  told record;
begin
  for told in
      select n.kept_for, string_agg(n.tables, ', ' order by n.tables collate "C") as tables
        from (select k.holds as kept_for,
                     concat(min(c.oid::regclass::text), ' (and ' || nullif(count(*) - 1, 0) || ' in other schemas)')
                from (select unnest(left_out), null
                      union all select * from rowbell.framework_tables(kept)) k (oid, holds)
                join pg_class c on c.oid = k.oid
               group by k.holds, c.relname) n (kept_for, tables)
       group by n.kept_for order by n.kept_for nulls first loop
    if told.kept_for is null then
      raise warning 'rowbell: a pattern leaves out the tables of migrations and sessions: %. To publish one, name it',
        told.tables;
    else
      raise warning 'rowbell: a framework''s table of % stays published, although %: %. To end that, unpublish it',
        told.kept_for, rowbell.framework_table_risk(told.kept_for), told.tables;
    end if;
  end loop;
end $$;
