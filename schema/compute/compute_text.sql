-- Reads the text of a computed member. Rowbell's owner must not let PostgreSQL parse it, because parsing can run code.
--
-- What this file finds is all that the expression gets: `new` and `old` have only the columns found here, and tables
-- are reached only through a WITH that has those found here. If it misses something, compute_examine refuses the text.

-- Splits an expression into tokens, without white space and comments.
--   gap   the white space and comments before the token
--   name  what an identifier or a key word stands for; NULL for another token
create or replace function rowbell.compute_tokens(expression text)
returns table (place bigint, gap text, token text, name text)
language plpgsql immutable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
begin
  place := 0;
  gap := '';
  for token in
      select m[1] from regexp_matches(expression collate "C", $re$[ \t\n\r\f]+ | --[^\n\r]* | /[*]
        | '(?:[^']|'')*' | "(?:[^"]|"")*" | (?:[A-Za-z0-9_]|[^\x01-\x7f])+ | .$re$, 'gx') as m loop
    if token ~ $re$^([ \t\n\r\f]|--)$re$ then
      gap := gap || token;
      continue;
    end if;
    place := place + 1;
    name := case when token ~ '^".' then replace(left(substr(token, 2), -1), '""', '"')
                 when token collate "C" ~ $re$^([A-Za-z_]|[^\x01-\x7f])$re$ then lower(token collate "C") end;
    return next;
    gap := '';
  end loop;
end $$;

-- Returns why a text may not stand between parentheses, or NULL if it may. It refuses the rare forms whose end
-- PostgreSQL could find at another place than compute_tokens does.
create or replace function rowbell.compute_text_problem(expression text) returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  most_bytes constant int := 65536;
begin
  if octet_length(expression) > most_bytes then
    return format('it has %s bytes, and the limit is %s: move a part into an immutable function',
                  octet_length(expression), most_bytes);
  elsif strpos(expression, chr(92) || '''') > 0 then
    return 'it has a backslash before a quote: double a quote, and write a backslash at the end of a text as chr(92)';
  end if;
  return (
    select case
      when count(*) = 0 then 'it is empty'
      when bool_or(t.token = '/*') then 'begin a comment with --, and not with /*'
      when bool_or(t.token = '$') then 'it has a $ outside quotes: write a text in single quotes'
      when bool_or(t.token in ('''', '"')) then 'a quote is not closed'
      when bool_or(t.token = ';') then 'it has a semicolon: write one expression or one query, without it'
      when min(t.depth) < 0 or sum(t.step) <> 0 then 'its parentheses do not match'
      when bool_or(t.is_row) then 'new and old are no whole rows: name each column, as in new.total' end
      from (select k.token, step, sum(step) over w as depth,
                   k.name in ('new', 'old') and lower(lag(k.token, 1, '') over w) not in ('.', 'as')
                   and (lead(k.token, 1, '') over w <> '.' or lead(k.name, 2) over w is null) as is_row
              from rowbell.compute_tokens(expression) k
             cross join cast(case k.token when '(' then 1 when ')' then -1 else 0 end as int) as step
            window w as (order by k.place)) t);
end $$;

-- Returns what is wrong with the form of the key `compute`, or NULL.
create or replace function rowbell.compute_syntax_problem(compute jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most_members constant int := 100;
begin
  if jsonb_typeof(compute) <> 'object' then
    return 'compute must map the names of fields to SQL expressions, as in {"cents": "new.total * 100"}';
  elsif (select count(*) from jsonb_object_keys(compute)) > most_members then
    return format('compute has more than %s fields', most_members);
  end if;
  return (select min(format('compute %s: ', left(m.key, 63)) || case
            when octet_length(m.key) not between 1 and 63 or m.key ^@ 'rowbell_'
              then 'a name has 1 to 63 bytes, and does not begin with rowbell_'
            when jsonb_typeof(m.value) in ('object', 'array', 'null') then 'it must be an SQL expression, as a text'
            else rowbell.compute_text_problem(m.value #>> '{}') end) from jsonb_each(compute) m);
end $$;

-- Returns the places of the tokens at which an item of a FROM clause begins.
create or replace function rowbell.compute_from_places(expression text) returns setof bigint
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  clauses  text[] := '{other}'::text[];   -- for each open bracket: select, from or other
  depth    int := 1;
  expected boolean := false;
  word     record;
begin
  for word in select k.place, k.name, lower(k.token collate "C") as text,
                     lower(lag(k.token, 1, '') over (order by k.place) collate "C") as before
                from rowbell.compute_tokens(expression) k order by k.place loop
    continue when word.before = '.' or word.before = 'as' and word.name is not null;
    if word.text in ('(', '[') then
      depth := depth + 1;
      clauses[depth] := case when expected then 'from' else 'other' end;
      continue;
    elsif word.text in (')', ']') then
      depth := greatest(depth - 1, 1);
    elsif word.text = 'select' or word.text = 'from' and clauses[depth] = 'select' and word.before <> 'distinct' then
      clauses[depth] := word.text;
    elsif clauses[depth] = 'from' and word.text in ('where', 'group', 'window', 'order', 'values') then
      clauses[depth] := 'other';
    elsif expected and word.text = 'with' then
      clauses[depth] := 'other';
    elsif expected and word.name is not null and word.text not in ('lateral', 'only', 'table') then
      return next word.place;
    end if;
    expected := word.text = 'table'
                or clauses[depth] = 'from' and word.text in ('from', 'join', ',') and word.before <> 'distinct';
  end loop;
end $$;

-- Returns the relation with a schema and a name. Unlike to_regclass, it needs no right to the schema.
-- Dumps change the numbers of tables, so a type stores their names.
create or replace function rowbell.compute_relation(named jsonb) returns oid
language sql stable
return (select c.oid from pg_class c join pg_namespace n on n.oid = c.relnamespace
         where n.nspname = (named ->> 'schema')::name and c.relname = (named ->> 'name')::name);

-- Returns the column by which an expression sees only the tenant's rows of a table, or NULL.
create or replace function rowbell.compute_scope(relation oid, scoped text) returns text
language sql stable
return (select coalesce(rowbell.column_to_read(p, p.scope), rowbell.narrowing_column(p, scoped))
          from rowbell.table_source(relation) p);

-- Returns what an expression names. A table without a schema is looked for in `home`, and then in public.
--   text     the expression without the schemas of its tables, which would lead past the WITH
--   columns  of new and old
--   tables   each with schema, name, its tenant's column (documents/tenant_columns.sql), and
--            the types of those columns that the text mentions
--   calls    the functions that it names with a schema, each with schema and name
--   clash    a name that stands for two tables, or for a table and a query of its own WITH
create or replace function rowbell.compute_parse(expression text, home name, scoped text default null) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  return (
    with words as (
      select k.*, lag(k.token, 1, '') over w as before,
             case when lead(k.token) over w = '.' then lead(k.name, 2) over w end as second,
             case when lead(k.token) over w = '.' then lead(k.token, 3, '') over w
                  else lead(k.token, 1, '') over w end = '(' as is_call,
             lead(k.name) over w = 'as' and lower(lead(k.token, 2) over w) in ('(', 'not', 'materialized') as is_query
        from rowbell.compute_tokens(expression) k window w as (order by k.place)),
    items as (
      select distinct on (w.place) w.place, w.second is not null as has_schema, named, relation
        from words w
       cross join unnest(case when w.second is null then array[home::text, 'public'] else array[w.name] end)
                  with ordinality as s (schema, rank)
       cross join jsonb_build_object('schema', s.schema, 'name', coalesce(w.second, w.name)) as named
       cross join rowbell.compute_relation(named) as relation
       where w.place in (select rowbell.compute_from_places(expression)) and not w.is_call and relation is not null
       order by w.place, s.rank)
    select jsonb_strip_nulls(jsonb_build_object(
      'text', (select string_agg(w.gap || case when w.place in (select unnest(array[i.place, i.place + 1])
                                                                  from items i where i.has_schema)
                                               then ' ' else w.token end, '' order by w.place) from words w),
      'columns', array(select distinct w.second collate "C" from words w
                        where w.name in ('new', 'old') and w.before <> '.' and w.second is not null order by 1),
      'tables', array(
        select i.named || jsonb_build_object('scope', rowbell.compute_scope(i.relation, scoped), 'types', (
                 select jsonb_object_agg(a.attname, format_type(a.atttypid, null)) from pg_attribute a
                  where a.attrelid = i.relation and a.attnum > 0 and a.attname in (select w.name::name from words w)))
          from (select distinct named, relation from items) i
         order by i.named::text collate "C"),
      'calls', array(select jsonb_build_object('schema', w.name, 'name', w.second) from words w
                      where w.is_call and w.second is not null and w.name <> 'pg_catalog' order by w.place),
      'clash', (select i.named ->> 'name' as clash from items i group by 1
                having count(distinct i.relation) > 1
                    or bool_or(i.named ->> 'name' in (select w.name from words w where w.is_query)) limit 1))));
end $$;
