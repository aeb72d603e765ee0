-- Tables that a name which was not found may mean: they differ in case, underscores, a plural s or their schema.
-- Parameters:
--   @bare_name   without its schema
--   @whole_name
-- Up to three rows: a full name as SQL takes it. Locks: none.
select quote_ident(n.nspname) || '.' || quote_ident(c.relname)
  from pg_class c join pg_namespace n on n.oid = c.relnamespace
 where c.relkind in ('r', 'p') and not c.relispartition and n.nspname !~ '^(pg_|information_schema$|rowbell$)'
   and rtrim(translate(lower(c.relname), '_-', ''), 's') in (rtrim(translate(lower(@bare_name::text), '_-"', ''), 's'),
                                                             rtrim(translate(lower(@whole_name::text), '_-"', ''), 's'))
 order by c.relname <> @bare_name, 1 limit 3;
