-- Finds which rows and columns of its tables an expression can depend on. It goes by the text, as compute_text.sql
-- does, and knows only forms that it can prove. Any other form counts as reading all rows, or all columns.
--
-- An *item* is a table in a FROM clause. `member` is a result of compute_parse. A caller that asks often adds its
-- `items` and `equalities`, because a long text takes a while to read.

-- Returns the tokens of an expression with their surroundings. The numbers are places of tokens.
--   word     the token in lower case, unless it cannot be a key word there
--   is_name  it can stand alone for a column or an alias
--   bracket  the innermost open bracket
--   query    the SELECT that it belongs to, within that bracket
--   clause   the last word or comma that has ended a part of that query
create or replace function rowbell.compute_words(expression text)
returns table (place bigint, name name, word text, is_name boolean, before text, after text,
               bracket bigint, query bigint, clause bigint)
language sql stable
begin atomic
  with tokens as (
    select k.place, k.name::name, lower(k.token collate "C") as token,
           lower(lag(k.token, 1, '') over w collate "C") as before,
           lower(lead(k.token, 1, '') over w collate "C") as after,
           sum(case when k.token in ('(', '[') then 1 when k.token in (')', ']') then -1 else 0 end) over w as depth
      from rowbell.compute_tokens(expression) k window w as (order by k.place)),
  words as (
    select t.*, case when t.name is null or t.before not in ('.', 'as') then t.token else '' end as word,
           max(case when t.token in ('(', '[') then t.place else 0 end)
             over (partition by t.depth order by t.place) as bracket
      from tokens t)
  select w.place, w.name, w.word,
         w.name is not null and w.word not in (select k.word from pg_get_keywords() k where k.catcode in ('R', 'T')),
         w.before, w.after, w.bracket, max(w.place) filter (where w.word = 'select') over b,
         max(w.place) filter (
           where w.word in ('select', ',', 'join', 'where', 'having', 'window', 'order', 'limit', 'offset', 'fetch',
                            'union', 'intersect', 'except')
              or w.word in ('from', 'on') and w.before <> 'distinct' or w.word = 'group' and w.before <> 'within')
           over b
    from words w window b as (partition by w.bracket order by w.place);
end;

-- Returns the items of a member.
--   alias, named_at  the name that stands for its rows, and where it gets that name
--   is_plain         false if its columns may have other names too, as after `users u (a, b)` or in `(a join b) c`
create or replace function rowbell.compute_items(member jsonb)
returns table (place bigint, relation oid, alias name, named_at bigint, query bigint, is_plain boolean)
language plpgsql stable rows 3 set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_column
begin
  if member ? 'items' then
    return query select * from jsonb_to_recordset(member -> 'items')
      as i (place bigint, relation oid, alias name, named_at bigint, query bigint, is_plain boolean);
    return;
  end if;
  return query
    with words as materialized (select * from rowbell.compute_words(member ->> 'text')),
    -- PostgreSQL splits U&"a", 1or and 1. or at other places than compute_tokens does.
    doubts as (select from words w
                where w.word = 'u' and w.after = '&' or w.word ~ '^[0-9]+[^0-9]' or w.name = 'new' and w.after <> '.'
                   or w.word = '.' and w.before ~ '^[0-9]' and w.after !~ '^[0-9]')
    select w.place, rowbell.compute_relation(t), n.name, n.place, w.query,
           w.query is not null and w.before <> 'table' and n.after not in ('(', '*') and not exists (select from doubts)
      from words w join jsonb_array_elements(member -> 'tables') as t on t ->> 'name' = w.name
      left join words next on next.place = w.place + 1
      join words n on n.place = w.place + case when next.word = 'as' then 2 when next.is_name then 1 else 0 end
     where w.place in (select rowbell.compute_from_places(member ->> 'text')) and w.after not in ('(', '.');
end $$;

-- Returns the columns that a member reads of each of its tables. NULL stands for a whole row.
create or replace function rowbell.compute_columns(member jsonb) returns table (relation oid, columns text[])
language plpgsql stable rows 3 set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_column
begin
  if member -> 'tables' = '[]' then
    return;
  end if;
  return query
    with words as materialized (
      select w.*, case when w.before = '.' then lag(w.name, 2) over (order by w.place) end as owner
        from rowbell.compute_words(member ->> 'text') w),
    items as materialized (select * from rowbell.compute_items(member)),
    -- The names that stand alone, other than in an item. They may be whole rows, or the aliases of something else.
    loose as materialized (
      select w.name, w.before from words w
       where w.name is not null and w.after <> '.' and (w.before <> '.' or w.after = '(')
         and w.place not in (select unnest(array[i.place, i.named_at]) from items i))
    select r, case when (
             select bool_and(i.is_plain and not exists (
                      select from loose l where l.name = i.alias and l.before <> 'as'
                      union all   -- a virtual column may be made of any others
                      select from words w join pg_attribute a on a.attrelid = r and a.attname = w.name
                       where a.attgenerated = 'v'
                      union all
                      select from words w
                       where w.owner = i.alias and (w.name = any (known)) is not true   -- u.*, or a call as u.to_jsonb
                          or w.query = i.query
                             and (w.word = 'natural' or w.word = '*' and w.before <> '.' and w.after in (',', 'from'))))
               from items i where i.relation = r)
           then array(select distinct w.name::text from words w
                       where w.name = any (known)
                         and (w.owner is null or w.owner in (select l.name from loose l)
                              or w.owner in (select i.alias from items i where i.relation = r)) order by 1) end
      from jsonb_array_elements(member -> 'tables') as t cross join rowbell.compute_relation(t) as r
     cross join array_remove(rowbell.table_columns(r), null) as known;
end $$;

-- Returns the equalities that a row of an item must meet to matter: its column `theirs` equals the column `ours` of
-- the item `other`, or of `new` if that is 0. They are the terms `a = b` of a WHERE or an ON that has only ANDs.
-- Two items that such a term connects also have one tenant. Without an `other`, the column must be NULL or false.
create or replace function rowbell.compute_equalities(member jsonb, root rowbell.published, planned rowbell.published[])
returns table (item bigint, theirs text, other bigint, ours text)
language plpgsql stable rows 3 set search_path = pg_catalog, pg_temp
set enable_nestloop = off set jit = off as $$   -- the planner cannot know that an expression is long
#variable_conflict use_column
begin
  if member ? 'equalities' then
    return query select * from jsonb_to_recordset(member -> 'equalities')
      as e (item bigint, theirs text, other bigint, ours text);
    return;
  end if;
  return query
    with words as materialized (select * from rowbell.compute_words(member ->> 'text')),
    items as materialized (
      select i.*, rowbell.table_columns(i.relation) as columns from rowbell.compute_items(member) i where i.is_plain),
    parts as materialized (
      select w.*, max(w.place) filter (where w.word in ('from', ',')) over q as tree,
             lag(w.place) over q as joined, lag(w.word) over q as former,
             lag(w.before) over q as kind
        from words w where w.place = w.clause window q as (partition by w.query order by w.place)),
    -- An ON sees the items since the last comma. That of a LEFT JOIN limits only the item that it joins.
    conditions as (
      select p.place, p.query, case p.word when 'on' then p.tree else p.query end as sees_from,
             case when p.word = 'where' then p.query when p.kind in ('left', 'outer') then p.joined
                  else p.tree end as limits_from
        from parts p
       where p.word in ('where', 'on')
         and not exists (select from words w where w.clause = p.place and w.bracket = p.bracket
                                               and w.word in ('or', 'case'))
         and not exists (select from words w
                          where w.query = p.query and (w.word in ('natural', 'using')
                                                       or w.word in ('right', 'full') and w.after <> '('))
         and not exists (select from parts o   -- joins that nest without brackets
                          where o.query = p.query and o.word = 'on' and (o.former <> 'join' or o.kind = 'cross'))),
    terms as (
      select t.clause, array_agg(t.name order by t.place) filter (where t.is_name) as names,
             string_agg(case when t.is_name then 'n' when t.word in ('.', '=', 'is', 'not', 'null', 'true', 'false')
                             then upper(t.word) else '?' end, '' order by t.place) as form,
             lag(bool_or(t.word = 'between'), 1, false) over (partition by t.clause order by t.term) as is_bound
        from (select w.*, count(*) filter (where w.word = 'and') over (partition by w.clause order by w.place) as term
                from words w join conditions c on c.place = w.clause and w.place > c.place
               where not (w.word in ('left', 'outer', 'inner', 'cross') and w.after in ('outer', 'join'))) t
       where t.word <> 'and' group by t.clause, t.term),
    sides as (
      select c.*, s.*
        from terms t join conditions c on c.place = t.clause
       cross join lateral (select case when t.form ^@ 'n.' then t.names[1] end, t.names[1 + (t.form ^@ 'n.')::int],
                                  case when t.form like '%.n' then t.names[cardinality(t.names) - 1] end,
                                  t.names[cardinality(t.names)]) as e (left_owner, left_name, right_owner, right_name)
       cross join lateral (values (e.left_owner, e.left_name, e.right_owner, e.right_name),
                                  (e.right_owner, e.right_name, e.left_owner, e.left_name))
          as s (owner, name, other_owner, other_name)
       where t.form ~ '^(n[.])?n=(n[.])?n$' and not t.is_bound),
    written (item, theirs, other, ours) as materialized (
    select i.place, s.name::text, o.place, o.name::text
      from sides s
      join items i on i.query = s.query and i.place between s.limits_from and s.place
                  and i.alias = coalesce(s.owner, i.alias) and s.name = any (i.columns)
     cross join lateral (
       select 0::bigint, rowbell.included_column(root, s.other_name) where s.other_owner = 'new'
       union all
       select k.place, s.other_name from items k
        where k.place <> i.place and s.other_name = any (k.columns)
          and case when k.query = s.query
                     then k.place between s.sees_from and s.place and k.alias = coalesce(s.other_owner, k.alias)
                   -- The item of an outer query counts if nothing else has its name.
                   else k.alias = s.other_owner and not exists (
                     select from words w where w.name = k.alias and w.place <> k.named_at and w.after <> '.'
                                           and (w.before <> '.' or w.after = '(')) end) as o (place, name)),
    tenants (place, name) as (
      select 0::bigint, rowbell.column_to_read(root, root.scope)::text union all
      select i.place, coalesce(rowbell.column_to_read(p, p.scope), rowbell.narrowing_column(
               p, null, to_jsonb(root) || jsonb_build_object('relation', root.relation::oid)))
        from items i cross join coalesce((select k from unnest(planned) k where k.relation = i.relation limit 1),
                                         rowbell.table_source(i.relation)) p)
    table written
    union
    select w.item, a.name, w.other, b.name from written w join tenants a on a.place = w.item
      join tenants b on b.place = w.other where a.name is not null and b.name is not null
    union
    select i.place, t.names[cardinality(t.names)]::text, null, null
      from terms t join conditions c on c.place = t.clause
      join items i on i.query = c.query and i.place between c.limits_from and c.place
                  and (cardinality(t.names) = 1 or i.alias = t.names[1])
                  and t.names[cardinality(t.names)] = any (i.columns)
     where t.form ~ '^((n[.])?n(ISNULL|ISFALSE|ISNOTTRUE|=FALSE)|NOT(n[.])?n)$' and not t.is_bound;
end $$;
