-- Tables that a name which was not found may mean: they differ in case, underscores, a plural s or their schema.
-- $1 the name without its schema, $2 the whole name.
-- Up to three rows: a full name as SQL takes it. Locks: none.
select quote_ident(n.nspname) || '.' || quote_ident(c.relname)
  from pg_class c join pg_namespace n on n.oid = c.relnamespace
 where c.relkind in ('r', 'p') and not c.relispartition and n.nspname !~ '^(pg_|information_schema$|rowbell$)'
   and rtrim(translate(lower(c.relname), '_-', ''), 's') in (rtrim(translate(lower($1::text), '_-"', ''), 's'),
                                                             rtrim(translate(lower($2::text), '_-"', ''), 's'))
 order by c.relname <> $1, 1 limit 3;
