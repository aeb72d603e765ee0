-- Chooses tables by patterns.

-- A pattern such as t*.posts as two regular expressions. As in psql, * is any text, and a part is folded to lower case unless it has
-- double quotes, in which * and . are plain characters. schema_regex is NULL if the pattern has one part.
create or replace function rowbell.table_pattern(pattern text, out schema_regex text, out table_regex text)
language plpgsql immutable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  part  constant text := '(?:"(?:[^"]|"")+"|[^".\s])+';
  parts text[] := regexp_match(btrim(pattern), format('^(?:(%s)\.)?(%1$s)$', part));
begin
  if parts is null or length(pattern) > 1000 then
    raise exception 'rowbell: % is not a pattern of tables', quote_nullable(left(pattern, 200)) using errcode = 'invalid_parameter_value',
      hint = 'Write posts, public.* or t*.posts. A name with capitals, dots or spaces needs double quotes.';
  end if;
  for i in 1 .. 2 loop
    parts[i] := (
      select '^' || string_agg(case when m.piece[1] = '*' then '.*' else regexp_replace(t.plain, '[][\\^$.|?*+(){}]', '\\\&', 'g') end, '' order by m.n) || '$'
        from regexp_matches(parts[i], '"(?:[^"]|"")+"|\*|[^"*]+', 'g') with ordinality as m (piece, n)
       cross join lateral (select case when starts_with(m.piece[1], '"') then replace(left(substr(m.piece[1], 2), -1), '""', '"')
                                       else lower(m.piece[1] collate "C") end) as t (plain));
  end loop;
  schema_regex := parts[1];
  table_regex := parts[2];
end $$;

-- PUBLIC
-- The tables that match a pattern and no exclusion, by schema and name. A pattern without a schema finds tables on the search_path, and
-- such an exclusion holds in every schema. Never partitions, children, temporary tables, or those of PostgreSQL, Rowbell or an extension.
create or replace function rowbell.tables_matching(patterns text[], exclusions text[] default '{}') returns setof regclass
language sql stable set jit = off
begin atomic
  with wanted as materialized (select r.* from unnest(patterns) as p cross join rowbell.table_pattern(p) r),
  unwanted as materialized (select r.* from unnest(exclusions) as p cross join rowbell.table_pattern(p) r),
  -- Each pattern is tried on all tables in turn, because PostgreSQL keeps only a few compiled expressions.
  tables as materialized (
    select c.oid, n.nspname, c.relname from pg_class c join pg_namespace n on n.oid = c.relnamespace
     where c.relkind in ('r', 'p') and n.nspname !~ '^(pg_|information_schema$|rowbell$)'
       and not exists (select from pg_inherits i where i.inhrelid = c.oid)
       and not exists (select from pg_depend d where d.classid = 'pg_class'::regclass and d.objid = c.oid and d.deptype = 'e'))
  select f.oid::regclass
    from (select t.* from wanted w cross join lateral (
            select a.* from tables a where a.relname ~ w.table_regex and coalesce(a.nspname ~ w.schema_regex, pg_table_is_visible(a.oid)) offset 0) t
          except
          select t.* from unwanted u cross join lateral (
            select a.* from tables a where a.relname ~ u.table_regex and coalesce(a.nspname ~ u.schema_regex, true) offset 0) t) f
   order by f.nspname, f.relname;
end;
