-- Finds the parts of a source that are valid, but hardly mean what their author meant.

-- Returns how SQL reads an expression that was probably meant as something else, or NULL. YAML removes the quotes of
-- 'user' and '2024-06-20', and what remains is still SQL.
create or replace function rowbell.compute_misread_problem(expression text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  of_session constant text := 'user|current_(user|role|schema|catalog)|(session|system)_user';
  word       text;
begin
  if expression ~ '^([0-9]+([-/][0-9]+)+|0[0-9]+|[+][0-9]+)$' then
    return format('SQL reads %1$s as a number. If you mean the text, write "%1$L", and else (%1$s)', expression);
  elsif expression ~* of_session then
    select t.token into word
      from (select k.token, lower(lag(k.token, 1, '') over (order by k.place)) as before
              from rowbell.compute_tokens(expression) k) t
     where t.token ~* ('^(' || of_session || ')$') and t.before not in ('.', 'as') limit 1;
  end if;
  return case when word is not null then format(
    'SQL reads %1$s as a name from the database session. Write a text as "%1$L", and a table as public.%2$I',
    word, lower(word)) end;
end $$;

-- Returns a sentence for each text of a `becomes` that looks like a list, a comparison or a pattern. A list of one
-- value says that it is meant so. Where the column tells its values, becomes_problems decides.
create or replace function rowbell.becomes_misread_problems(source jsonb) returns setof text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select format('becomes: %I is compared with the one text %s. Write several values as [a, b], the opposite as '
                  '{not: a}, and other tests as a condition. If you mean that text, put it in a list', t.name, given)
      from rowbell.becomes_tests(source -> 'becomes') t
     cross join coalesce(source #> array['becomes', t.name, 'not'], source #> array['becomes', t.name]) as given
     where jsonb_typeof(given) = 'string'
       and given #>> '{}' ~* '[,|]| or |^(not |is (not|null)|(in|like) *[(''%])|^[!<>=*%''(]|[*]$'
       and not exists (
         select from rowbell.published_named(source ->> 'from') root
           join pg_attribute a on a.attrelid = root.relation and a.attname = rowbell.included_column(root, t.name)
          where (source ? 'track' and source -> 'compute' ? t.name) is not true
            and (rowbell.type_labels(rowbell.type_base(a.atttypid)) is not null
                 or exists (select from rowbell.column_check_lists(a))));
end $$;

-- Returns these problems for a type.
create or replace function rowbell.object_misread_problems(declared rowbell.object_types) returns setof text
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select e.label || ': ' || problem
      from (select 'compute ' || m.key, m.value from jsonb_each_text(declared.source -> 'compute') m
            union all select 'track: where', declared.source #>> '{track,where}') as e (label, expression)
     cross join rowbell.compute_misread_problem(e.expression) as problem
     where problem is not null and not declared.source ? 'of'
    union all
    select rowbell.becomes_misread_problems(declared.source)
    union all
    select distinct doubt from rowbell.object_sources(declared) t
     cross join rowbell.tenant_doubt(t, rowbell.object_scope_table(declared), coalesce(
       (select bool_and(n.id = any (rowbell.join_children(tree)))
          from rowbell.object_tree(declared.settings) as tree cross join rowbell.join_nodes(tree) n
         where n.name = t.name), true)) as doubt
     where doubt is not null and not declared.source ? 'of';
end $$;
