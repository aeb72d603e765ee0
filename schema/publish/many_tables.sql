-- Chooses tables by patterns, and publishes them one after the other.

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Turns a pattern such as t*.posts into two regular expressions. As in psql, * is any text, and a part is folded to
-- lower case unless it has double quotes, in which * and . are plain characters. schema_regex is NULL if the pattern
-- has one part.
create or replace function rowbell.table_pattern(pattern text, out schema_regex text, out table_regex text)
language plpgsql immutable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  part  constant text := '(?:"(?:[^"]|"")+"|[^".\s])+';
  parts text[] := regexp_match(btrim(pattern), format('^(?:(%s)\.)?(%1$s)$', part));
begin
  if parts is null or length(pattern) > 1000 then
    raise exception 'rowbell: % is not a pattern of tables', quote_nullable(left(pattern, 200))
      using errcode = 'invalid_parameter_value',
            hint = 'Write posts, public.* or t*.posts. A name with capitals, dots or spaces needs double quotes.';
  end if;
  for i in 1 .. 2 loop
    parts[i] := (
      select '^' || string_agg(case when m.piece[1] = '*' then '.*'
                                    else regexp_replace(t.plain, '[][\\^$.|?*+(){}]', '\\\&', 'g') end,
                               '' order by m.n) || '$'
        from regexp_matches(parts[i], '"(?:[^"]|"")+"|\*|[^"*]+', 'g') with ordinality as m (piece, n)
       cross join lateral (select case when starts_with(m.piece[1], '"')
                                       then replace(left(substr(m.piece[1], 2), -1), '""', '"')
                                       else lower(m.piece[1] collate "C") end) as t (plain));
  end loop;
  schema_regex := parts[1];
  table_regex := parts[2];
end $$;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Returns the tables that match a pattern and no exclusion, ordered by schema and name. A pattern without a schema
-- finds tables on the search_path; an exclusion without a schema holds in every schema. Partitions, children, temporary
-- tables, and the tables of PostgreSQL, Rowbell or an extension never match.
--   is_frameworks  it is one of framework_tables.sql, and no pattern spells out its name
--   is_left_out    it is a framework's, and is not captured already
create or replace function rowbell.pattern_matches(patterns text[], exclusions text[] default '{}')
returns table (relation regclass, is_frameworks boolean, is_left_out boolean)
language sql stable set jit = off
begin atomic
  with wanted as materialized (select r.* from unnest(patterns) as p cross join rowbell.table_pattern(p) r),
  unwanted as materialized (select r.* from unnest(exclusions) as p cross join rowbell.table_pattern(p) r),
  -- Each pattern is tried on all tables in turn, because PostgreSQL keeps only a few compiled expressions.
  -- The two `offset 0` below keep the planner from changing that order.
  tables as materialized (
    select c.oid, n.nspname, c.relname from pg_class c join pg_namespace n on n.oid = c.relnamespace
     where c.relkind in ('r', 'p') and n.nspname !~ '^(pg_|information_schema$|rowbell$)'
       and not exists (select from pg_inherits i where i.inhrelid = c.oid)
       and not exists (select from pg_depend d
                        where d.classid = 'pg_class'::regclass and d.objid = c.oid and d.deptype = 'e')),
  matches as materialized (
    select t.oid, t.nspname, t.relname, bool_or(strpos(w.table_regex, '.*') = 0) as is_named
      from wanted w cross join lateral (
        select a.* from tables a
         where a.relname ~ w.table_regex and coalesce(a.nspname ~ w.schema_regex, pg_table_is_visible(a.oid))
        offset 0) t
     where t.oid not in (
       select x.oid from unwanted u cross join lateral (
         select a.oid from tables a where a.relname ~ u.table_regex and coalesce(a.nspname ~ u.schema_regex, true)
         offset 0) x)
     group by t.oid, t.nspname, t.relname)
  select m.oid::regclass, f.relation is not null,
         f.relation is not null
         and not exists (select from pg_trigger g where g.tgrelid = m.oid and g.tgname = '~rowbell_truncate')
    from matches m
    left join rowbell.framework_tables(array(select n.oid from matches n where not n.is_named)) f on f.relation = m.oid
   order by m.nspname, m.relname;
end;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Returns the problem of an exclusion that names no table, if the patterns would begin to publish one with nearly that
-- name. Other exclusions may name tables that only some databases have. `named` are published on purpose.
create or replace function rowbell.exclusion_misspelt(patterns text[], exclusions text[], named oid[]) returns text
language sql stable set jit = off
begin atomic
  with unmatched as materialized (
    select e, translate(p.schema_regex, e'^$\\', '') as schema, translate(p.table_regex, e'^$\\', '') as name,
           p.schema_regex
      from unnest(exclusions) as e, rowbell.table_pattern(e) p
     where strpos(p.table_regex, '.*') = 0 and not exists (
       select from pg_class c join pg_namespace n on n.oid = c.relnamespace
        where c.relname ~ p.table_regex and (n.nspname ~ p.schema_regex) is not false))
  select format('the exclusion %s matches no table: did you mean %s? To publish that table, name it by itself',
                u.e, m.relation)
    from unmatched u cross join rowbell.pattern_matches(patterns, exclusions) m
    join pg_class c on c.oid = m.relation join pg_namespace n on n.oid = c.relnamespace
   cross join lateral (
     select lower(case when n.nspname !~ u.schema_regex then u.schema || '.' else '' end || u.name) collate "C",
            lower(case when n.nspname !~ u.schema_regex then n.nspname || '.' else '' end || c.relname) collate "C"
     ) as w (typed, meant)
   where not m.is_left_out and c.oid <> all (named) and abs(length(w.typed) - length(w.meant)) <= 1
     and not exists (select from pg_trigger g where g.tgrelid = c.oid and g.tgname = '~rowbell_truncate')
     -- Names that differ in a digit or in their first letter are meant to, as are short ones such as rules and roles.
     and left(w.typed, 1) = left(w.meant, 1)
     and regexp_replace(w.typed, '[^0-9]', '', 'g') = regexp_replace(w.meant, '[^0-9]', '', 'g')
     and exists (
       select from generate_series(1, length(w.typed) + 1) as i
        where w.meant = overlay(w.typed placing '' from i for 1) or w.typed = overlay(w.meant placing '' from i for 1)
           or w.meant = overlay(w.typed placing reverse(substr(w.typed, i, 2)) from i for 2)
           or length(c.relname) > 6 and w.meant = overlay(w.typed placing substr(w.meant, i, 1) from i for 1))
   order by c.oid limit 1;
end;

-- PUBLIC for everybody.
-- Returns the tables that patterns choose (see pattern_matches), and warns of the frameworks' tables among the matches.
create or replace function rowbell.tables_matching(patterns text[], exclusions text[] default '{}')
returns setof regclass
language sql stable set jit = off
begin atomic
  select rowbell.refuse('rowbell', rowbell.exclusion_misspelt(patterns, exclusions, array(
    select m.relation::oid
      from rowbell.pattern_matches(array(select p from unnest(patterns) as p where strpos(p, '*') = 0)) m)));
  select rowbell.tell_framework_tables(array_agg(m.relation::oid) filter (where m.is_left_out),
                                       array_agg(m.relation::oid) filter (where not m.is_left_out))
    from rowbell.pattern_matches(patterns, exclusions) m where m.is_frameworks;
  select m.relation from rowbell.pattern_matches(patterns, exclusions) m where not m.is_left_out;
end;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Returns the tables of tables_matching as an array. A pattern that matches nothing is an error, because it is probably
-- misspelt. Such an exclusion is a warning, because it may name a table that only some databases have. It needs the
-- caller's search_path, so every name is qualified.
create or replace function rowbell.tables_chosen(patterns text[], exclusions text[]) returns regclass[]
language plpgsql as $$
declare
  unmatched pg_catalog.text;
begin
  select pg_catalog.string_agg(p, ', ') into unmatched from pg_catalog.unnest(patterns) as p
   where not exists (select from rowbell.pattern_matches(array[p])) having pg_catalog.bool_or(true);
  if found then
    raise exception 'rowbell: no table matches %', unmatched using errcode = 'undefined_table',
      hint = 'Put the schema before a table that is not on the search_path. '
             'Views, partitions and children never match.';
  end if;
  select pg_catalog.string_agg(e, ', ') into unmatched from pg_catalog.unnest(exclusions) as e
   where (select pg_catalog.count(*) from rowbell.pattern_matches(patterns, array[e]))
         operator(pg_catalog.=) (select pg_catalog.count(*) from rowbell.pattern_matches(patterns));
  if unmatched is not null then
    raise warning 'rowbell: the exclusion of % matches none of the tables', unmatched;
  end if;
  return array(select rowbell.tables_matching(patterns, exclusions));
end $$;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Publishes one of many tables, and returns published, changed or unchanged.
create or replace function rowbell.publish_or_set(relation regclass, options jsonb) returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  is_new constant boolean := rowbell.published_present_as(relation) -> 'is_captured' is distinct from 'true';
begin
  return case when not rowbell.publish_table(relation, options) then 'unchanged'
              when is_new then 'published' else 'changed' end;
end $$;

-- PUBLIC for everybody.
-- Publishes the tables of tables_matching, each in a transaction of its own, so it cannot be called inside a
-- transaction. If some tables fail, it warns of each, goes on, and raises an error at the end. A procedure that commits
-- cannot pin its search_path, so every name is qualified.
create or replace procedure rowbell.publish_tables(
  patterns text[], exclusions text[] default '{}', options jsonb default '{}')
language plpgsql as $$
declare
  tables   constant pg_catalog.regclass[] := rowbell.tables_chosen(patterns, exclusions);
  failed   pg_catalog.regclass[];
  relation pg_catalog.regclass;
begin
  perform rowbell.publish_check_json('rowbell.publish_tables', options);
  for i in 1 .. pg_catalog.cardinality(tables) loop
    relation := tables[i];
    begin
      raise notice 'rowbell: % of %: % %',
        i, pg_catalog.cardinality(tables), rowbell.publish_or_set(relation, options), relation;
    exception when others then
      raise warning 'rowbell: table % failed: %', relation, sqlerrm;
      failed := pg_catalog.array_append(failed, relation);
    end;
    commit;
  end loop;
  if failed is not null then
    raise exception 'rowbell.publish_tables: % of % tables failed: %',
      pg_catalog.cardinality(failed), pg_catalog.cardinality(tables), pg_catalog.array_to_string(failed, ', ')
      using hint = 'The others are published. The warnings give the reasons.';
  end if;
end $$;
