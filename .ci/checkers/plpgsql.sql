-- Prints one line for each finding of plpgsql_check, in a migrated database.
-- The file $SOURCES has a JSON array of {path, text, is_new}: the SQL files that `rowbell migrate` installs.
\set sources `cat "$SOURCES"`
create extension plpgsql_check;

-- A function belongs to the file that contains its body. The build fills in constants, so a body may be in no file: then the name
-- decides. A function that neither finds is checked as well.
create temp table checked as
  select f.oid::regprocedure as function, f.prorettype = 'trigger'::regtype as is_trigger, coalesce(home.path, 'no file') as path,
         coalesce(cardinality(string_to_array(home.above, E'\n')), 1) as first_line
    from pg_proc f
    left join lateral (
      select s.path, s.is_new, left(s.text, coalesce(at.body, at.name + strpos(substr(s.text, at.name), '$$')) - 1) as above
        from json_to_recordset(:'sources') s (path text, text text, is_new boolean)
       cross join lateral (values (nullif(strpos(s.text, f.prosrc), 0),
                                   nullif(strpos(s.text, format('or replace function rowbell.%s(', f.proname)), 0))) at (body, name)
       where coalesce(at.body, at.name) is not null
       order by at.body is null, s.is_new desc limit 1) home on true
   where f.pronamespace = 'rowbell'::regnamespace and f.prolang = (select oid from pg_language where lanname = 'plpgsql')
     and home.is_new is not false;

-- A trigger function is checked against each table that it is attached to. These calls attach those that serve an application's tables.
create table public.sample (id bigint primary key, tenant text, title text);
create table public.sample_parts (id bigint primary key, tenant text) partition by hash (id);
create table public.sample_part partition of public.sample_parts for values with (modulus 1, remainder 0);
do $$ begin perform rowbell.publish('public.sample'), rowbell.publish('public.sample_parts'); end $$;
create trigger cascade after delete on public.sample execute function rowbell.capture_cascade();

select format('%s:%s: %s: %s: %s', c.path, c.first_line + coalesce(finding.lineno - 1, 0), c.function, finding.level, finding.message)
  from checked c
  left join pg_trigger t on t.tgfoid = c.function
 cross join lateral plpgsql_check_function_tb(c.function, coalesce(t.tgrelid, 0), fatal_errors => false,
                                              oldtable => t.tgoldtable, newtable => t.tgnewtable) finding
 where (t.oid is not null or not c.is_trigger)
   and finding.message !~ '^name of parameter .* is reserved keyword' -- callers depend on the names
   and finding.message <> 'returned row from not a CallStmt' -- it takes a DO inside a function for a CALL
   and finding.message !~ '^(never read variable|unused parameter) "ignored"' -- see schema/README.md
union
select format('%s:%s: %s: no trigger uses it, so it cannot be checked; attach it in .ci/checkers/plpgsql.sql', path, first_line, function)
  from checked c
 where is_trigger and not exists (select from pg_trigger t where t.tgfoid = c.function)
 order by 1;
