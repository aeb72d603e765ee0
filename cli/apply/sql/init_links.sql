-- A part of init.sql: the application's tables, and the columns that lead from one to another.
--   entry  the table's name in the file
--   name   its published name
--   key    the last column of its key, because the first may be the tenant's
--   soft_delete  the column by which frameworks mark a row as deleted
catalog as materialized (
  select c.oid, c.relname, n.nspname, c.relforcerowsecurity, count(*) over (partition by c.relname) > 1 as has_namesake
    from pg_class c join pg_namespace n on n.oid = c.relnamespace
   where c.relkind in ('r', 'p') and not c.relispartition and n.nspname !~ '^(pg_|information_schema$|rowbell$)'
     and n.nspname || c.relname !~ '[[:cntrl:]\u0085\u2028\u2029*,"]'
     and c.oid not in (select k.conrelid from pg_constraint k where k.contype = 'p' and k.condeferrable)
     and c.oid not in (select d.objid from pg_depend d where d.classid = 'pg_class'::regclass and d.deptype = 'e')),
frameworks as materialized (
  select f.oid from (select array(select oid from catalog)) as every (relations), lateral (
\ir ../../sql/framework_tables.sql
  ) f
  union all
  select oid from catalog
   where nspname ~ '^(pgboss|graphile_worker|drizzle|hdb_catalog|_?timescaledb_.*)$'
      or nspname ~ '^(auth|storage|realtime|vault|net|supabase_.*)$'
         and exists (select from catalog where (nspname, relname) = ('auth', 'instances'))   -- Supabase
      or relname ~ ('^(django_|auth_(group|permission|user_(groups|user_permissions))|active_storage_'
                    '|action_(mailbox|text)_|solid_(queue|cache|cable)_|good_job|oban_|delayed_jobs$'
                    '|river_(job|leader|queue|client|migration))')),
tables as materialized (
  select c.oid, c.relname::text, k.conkey, a.attname::text as key, a.atttypid as key_type,
         coalesce(nullif(y.typbasetype, 0), y.oid) = 'timestamp'::regtype as lacks_zone,
         (select d.attname::text from pg_attribute d join pg_type x on x.oid = d.atttypid
           where d.attrelid = c.oid and not d.attisdropped
             and d.attname ~* '^((deleted|discarded)_?(at|on|date)?|is_?(deleted|removed))$'
             and (x.typcategory = 'B' or x.typcategory = 'D' and not d.attnotnull)
           order by x.typcategory desc, d.attnum limit 1) as soft_delete,
         not c.relforcerowsecurity and y.typcategory <> 'A'
           and coalesce(nullif(y.typbasetype, 0), y.oid) < 10000 as is_joinable,   -- a built-in type
         concat(case when c.nspname <> 'public' or c.has_namesake or @search_path !~ '\mpublic\M'
                     then quote_ident(c.nspname) || '.' end, quote_ident(c.relname)) as entry,
         regexp_replace(concat(case when c.has_namesake and c.nspname <> 'public' then c.nspname || '_' end, c.relname),
                        '\s', '_', 'g') as name
    from catalog c
    left join pg_constraint k on k.conrelid = c.oid and k.contype = 'p'
    left join pg_attribute a on a.attrelid = c.oid and a.attnum = k.conkey[cardinality(k.conkey)]
    left join pg_type y on y.oid = a.atttypid
   where c.oid = any (@roots::oid[]) or c.oid not in (select oid from frameworks)),
-- The foreign keys to a table's key. Of a key with several columns, `attnum` is NULL.
foreign_keys as materialized (
  select k.conrelid as child, k.confrelid as parent, case when cardinality(k.conkey) = 1 then k.conkey[1] end as attnum,
         bool_or(k.confdeltype = 'c') as cascades, bool_and(a.attnotnull) as is_required
    from pg_constraint k join tables p on p.oid = k.confrelid
    join pg_attribute a on a.attrelid = k.conrelid and a.attnum = any (k.conkey)
   where k.contype = 'f' and k.confkey @> p.conkey and k.conrelid <> k.confrelid
     and k.conrelid in (select oid from tables)
   group by k.conrelid, k.confrelid, k.conkey),
-- The columns with a foreign key, or with a name like one. `stem` is account for account_id and accountId.
links as materialized (
  select a.attrelid as child, a.attnum, a.attname::text, a.atttypid, a.attnotnull as is_required, f.parent,
         (a.attrelid, array[a.attnum]) in (select conrelid, conkey from pg_constraint where contype = 'f') as refers,
         lower(regexp_replace(regexp_replace(a.attname, '([a-z])([A-Z])', '\1_\2', 'g'),
                              '_(id|uuid|slug)$', '', 'i')) as stem
    from tables t join pg_attribute a on a.attrelid = t.oid and a.attnum > 0 and not a.attisdropped
    left join foreign_keys f on (f.child, f.attnum) = (a.attrelid, a.attnum)
   where (f.parent is not null or a.attname ~ '.(_id|_uuid|_slug|Id|ID)$|^tenant$' or a.attname = @scope::text)
     and a.attname !~ '[[:cntrl:]\u0085\u2028\u2029*,"=]'),
