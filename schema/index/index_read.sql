-- Reads the rows of published tables for an index, by address and with the rights of the dispatcher's login. The statement begins after
-- the event has committed, so a document is never older than its event.
--
-- Each read first locks the table, so that the table and its types cannot change, and then makes two checks.
--
-- Privileges. The dispatcher may be able to read more than the subscription's owner, so the owner's SELECT is checked for each column.
--
-- Untrusted code. Planning and running a query can run code with the reader's rights: functions in views, policies, index predicates
-- and expressions, statistics and partition keys, and the casts, operators and functions of a type. These can change while the reader
-- holds its lock, which does not block CREATE INDEX. Therefore:
--   * The owner of the table and of its schema must be trusted, and so must be the owner of each function, operator and type
--     that the indexes, statistics and partition keys of the table name.
--   * Views, policies and CHECK constraints are never evaluated (row_security and constraint_exclusion are off).
--   * Values are rendered by their type's output function, which only a superuser can define. Only built-in types are converted to
--     JSON or compared directly. Other types are treated as text.

create or replace function rowbell.index_columns(settings jsonb) returns text[]
language sql immutable
return case when settings -> 'columns' is null then null
            else array(select jsonb_array_elements_text(settings -> 'columns')) end;

-- Locks a table and checks that it may be read for a subscription. Returns its name for a FROM clause. The caller must have the
-- settings of index_read_rows.
create or replace function rowbell.index_lock(s rowbell.subscriptions, p rowbell.published) returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  source constant text := p.relation::oid::regclass;
  class  pg_class;
  code   record;
  fault  text;
begin
  -- Makes the server refuse a view or foreign table that replaces the table (since 14.13, 15.8, 16.4).
  if current_setting('restrict_nonsystem_relation_kind', true) is not null then
    perform set_config('restrict_nonsystem_relation_kind', 'view, foreign-table', true);
  end if;
  if p.relation is null and exists (select from rowbell.published_candidates(p)) then
    raise exception 'table % is not captured: it must be published again, see rowbell doctor', p.name using errcode = 'undefined_table';
  elsif to_regclass(source) is null then
    raise exception 'table % is gone', p.name using errcode = 'object_not_in_prerequisite_state';
  end if;
  select * into class from pg_class c where c.oid = p.relation;
  if class.relkind in ('r', 'p') then
    execute format('lock table only %s in access share mode', source);
    select * into class from pg_class c where c.oid = p.relation;
  end if;
  if class.oid is null or class.oid::regclass::text <> source or to_regclass(source) is distinct from class.oid::regclass then
    raise exception 'table % was renamed meanwhile', source using errcode = 'serialization_failure';
  end if;
  select format('%s is not a table, so it is not indexed', c.oid::regclass) into fault
    from rowbell.index_tree(p.relation) as t join pg_class c on c.oid = t where c.relkind not in ('r', 'p') limit 1;
  if fault is null then
    select format('column %I of table %s is computed when it is read, so the table is not indexed', a.attname, a.attrelid::regclass) into fault
      from rowbell.index_tree(p.relation) as t join pg_attribute a on a.attrelid = t and a.attnum > 0 and a.attgenerated not in ('', 's') limit 1;
  end if;
  if fault is not null then
    raise exception 'rowbell: %', fault using errcode = 'object_not_in_prerequisite_state';
  end if;
  select c.what, c.owner into code from rowbell.index_risks(p.relation) as c where not c.accepted limit 1;
  if found then
    raise exception 'rowbell: the owner of % is not trusted: grant rowbell_trusted to %, if its code may run with the rights of a dispatcher',
      code.what, quote_ident(code.owner) using errcode = 'object_not_in_prerequisite_state';
  end if;
  -- A dispatcher with earlier settings may begin a walk of a joined table. Its next attempt has the new ones.
  if s.settings ? 'unindexed' and not rowbell.index_covers(s.types, p.name) then
    raise exception 'the rows of table % are no documents of this index', p.name using errcode = 'serialization_failure';
  end if;
  fault := rowbell.index_denied(s.owner, p, rowbell.index_columns(s.settings));
  if fault is not null then
    raise exception '%', fault using errcode = 'insufficient_privilege';
  end if;
  return source;
end $$;

-- Resolves nested domains to their base type.
create or replace function rowbell.index_base_type(type oid) returns oid
language sql stable
begin atomic
  with recursive base as (
    select t.oid, t.typbasetype from pg_type t where t.oid = type
    union all select t.oid, t.typbasetype from base b join pg_type t on t.oid = b.typbasetype)
  select b.oid from base b where b.typbasetype = 0;
end;

-- True for built-in types and domains over them. Users cannot define casts or operators that replace the built-in ones.
create or replace function rowbell.index_own_type(type oid) returns boolean
language sql stable
begin atomic
  select t.typnamespace = 'pg_catalog'::regnamespace and t.typtype in ('b', 'r', 'm') from pg_type t where t.oid = rowbell.index_base_type(type);
end;

-- The element type of an array type, or NULL for other types.
create or replace function rowbell.index_element_type(type oid) returns oid
language sql stable
begin atomic
  select t.typelem from pg_type t
   where t.oid = rowbell.index_base_type(type) and t.typelem <> 0 and t.typsubscript = 'array_subscript_handler'::regproc;
end;

-- The SQL expression that puts a column into a document. to_jsonb looks up casts for types that are not built in, also inside arrays
-- and records, so those are rendered as text first.
create or replace function rowbell.index_column_sql(type oid, reference text) returns text
language sql stable
begin atomic
  select case
    when rowbell.index_own_type(coalesce(rowbell.index_element_type(type), type)) then reference
    when rowbell.index_element_type(type) is not null
      then format('case when num_nonnulls(%1$s) = 1 then (select coalesce(jsonb_agg(case when num_nonnulls(e) = 1 then concat(e) end), ''[]'') '
                  'from unnest(%1$s) as e) end', reference)
    else format('case when num_nonnulls(%1$s) = 1 then concat(%1$s) end', reference) end;
end;

-- Splits a rendered key (an SQL expression) into a comma-separated list of typed values. Domains are cast to their base type, so their
-- checks do not run. Types that are not built in are compared as text.
create or replace function rowbell.index_key_values_sql(p rowbell.published, key_sql text) returns text
language sql stable
return (select string_agg(format('rowbell.percent_decode(split_part(%s, ''/'', %s))%s', key_sql, k.i,
                                 case when rowbell.index_own_type(a.atttypid) then '::' || format_type(rowbell.index_base_type(a.atttypid), -1) end),
                          ', ' order by k.i)
          from unnest(p.key) with ordinality as k(attname, i)
          join pg_attribute a on a.attrelid = p.relation and a.attname = k.attname and not a.attisdropped);

create or replace function rowbell.index_key_columns_sql(p rowbell.published) returns text
language sql stable
return (select string_agg(format(case when rowbell.index_own_type(a.atttypid) then '"rowbell$r".%I' else 'concat("rowbell$r".%I)' end, k.attname),
                          ', ' order by k.i)
          from unnest(p.key) with ordinality as k(attname, i)
          join pg_attribute a on a.attrelid = p.relation and a.attname = k.attname and not a.attisdropped);

-- The SQL condition that a row is not soft-deleted. NOT would turn it into IS NULL, which matches the application's partial indexes:
-- with poor statistics, the planner would scan such an index in full for each key (docs/decisions/0006).
create or replace function rowbell.index_alive_sql(p rowbell.published) returns text
language sql stable
return format('(%s) is not true', rowbell.capture_gone_sql(p, '"rowbell$r"'));

create or replace function rowbell.index_scope_sql(p rowbell.published) returns text
language sql stable
return case when p.scope is null then 'null::text'
            else format('rowbell.scope_of(%s)', coalesce(
              (select rowbell.capture_text_sql(a, format('"rowbell$r".%I', p.scope))
                 from pg_attribute a where a.attrelid = p.relation and a.attname = p.scope and not a.attisdropped),
              format('"rowbell$r".%I', p.scope))) end;

-- The SQL expression for the size of a column of varying length. It does not fetch the value, where that is possible.
create or replace function rowbell.index_bytes_sql(type oid, reference text) returns text
language sql stable
return format(case when rowbell.index_base_type(type) in ('text'::regtype, 'varchar'::regtype, 'bytea'::regtype) then 'coalesce(octet_length(%s), 0)'
                   when rowbell.index_base_type(type) = 'json'::regtype then 'coalesce(octet_length(%s::text), 0)'
                   else 'coalesce(pg_column_size(%s), 0)' end, reference) || '::bigint';

create or replace function rowbell.index_document_max_bytes() returns int language sql immutable return 1048576;
-- Bounds a dispatcher's memory: after this many bytes, one read returns no more documents.
create or replace function rowbell.index_reading_max_bytes() returns int language sql immutable return 16777216;

-- Builds the query for the current state of some rows. $1 text[] keys, $2 text the subscription's scope (NULL: all).
-- Rows: position of the key, key, scope, document, problem. document is NULL if the row is deleted, outside the scope, or too large (a
-- problem). Where possible, the size is checked before the values are fetched. The key must also be spelt as the row's: 1.50 equals
-- 1.5, but is another document.
create or replace function rowbell.index_rows_sql(p rowbell.published, columns text[], source text) returns text
language sql stable
return (
  select format(
    'select k.i, k.key, x.scope, x.document, x.problem from unnest($1::text[]) with ordinality as k(key, i) left join lateral ('
    'select s.scope, case when s.bytes <= %7$s then s.document end as document, '
    'case when s.bytes > %7$s then ''the row has '' || s.bytes || '' bytes, more than a document may have (%7$s)'' end as problem '
    'from (select r.scope, r.document, greatest(r.bytes, octet_length(r.document::text)) as bytes from ('
    'select %1$s as scope, b.bytes, case when b.bytes <= %7$s then (select to_jsonb("rowbell$c") from (select %2$s) as "rowbell$c") end as document '
    'from %3$s as "rowbell$r" cross join lateral (select %8$s as bytes offset 0) as b where (%4$s) = (%5$s) and %9$s = k.key and %6$s limit 1) as r '
    'where $2::text is null or r.scope = $2::text offset 0) as s) as x on true',
    rowbell.index_scope_sql(p), string_agg(format('%s as %I', coalesce(rowbell.index_column_sql(a.atttypid, u.reference), u.reference), u.c), ', ' order by u.i),
    source, rowbell.index_key_columns_sql(p), rowbell.index_key_values_sql(p, 'k.key'), rowbell.index_alive_sql(p), rowbell.index_document_max_bytes(),
    coalesce(string_agg(rowbell.index_bytes_sql(a.atttypid, u.reference), ' + ') filter (where a.attlen < 0), '0::bigint'),
    rowbell.capture_key_sql(p.relation, p.key, '"rowbell$r"'))
    from unnest(coalesce(columns, array(select a.attname::text from pg_attribute a where a.attrelid = p.relation and a.attnum > 0
                                           and not a.attisdropped order by a.attnum))) with ordinality as v(c, i)
   cross join lateral (select v.c, v.i, format('"rowbell$r".%I', v.c) as reference) as u
    left join pg_attribute a on a.attrelid = p.relation and a.attname = u.c and not a.attisdropped);

-- Builds the query for the next rows of a table, in key order: their key, and what `more` adds to the select list. A row whose key is NULL
-- has no address. $1 text the key to begin after (NULL: from the start), $2 int how many.
create or replace function rowbell.index_walk_sql(p rowbell.published, resumed boolean, source text, more text) returns text
language sql stable
return format('select %1$s as key%2$s from %3$s as "rowbell$r" where ($1::text is null or true) and %4$s and %1$s is not null '
              'order by %5$s limit $2::int',
              rowbell.capture_key_sql(p.relation, p.key, '"rowbell$r"'), more, source,
              case when resumed then format('(%s) > (%s)', rowbell.index_key_columns_sql(p), rowbell.index_key_values_sql(p, '$1::text'))
                   else 'true' end,
              rowbell.index_key_columns_sql(p));

create or replace function rowbell.index_next_keys_sql(p rowbell.published, resumed boolean, source text) returns text
language sql stable
return rowbell.index_walk_sql(p, resumed, source, '');

-- The message for a table that cannot be read, with a remedy if one is known.
create or replace function rowbell.index_problem(state text, message text, p rowbell.published) returns text
language sql stable
return case when state = '42501' and message like 'permission denied for %' then format('%s: grant select on %s to %I', message, p.relation::regclass, current_user)
            when state = '42703' then format('%s: the index names a column that table %s does not have', message, p.relation::regclass)
            else message end;

-- True for errors that no single row causes, so other rows would fail too.
create or replace function rowbell.index_fault_of_system(state text) returns boolean
language sql immutable
return left(state, 2) in ('08', '25', '40', '42', '53', '55', '57', '58');

-- Reads the current state of some rows of one table. A row that fails is isolated by bisection and returned with a problem. Errors that
-- no single row causes are raised. postponed: the row has a document, but the byte limit was reached. The first key is never postponed.
create or replace function rowbell.index_read_rows(s rowbell.subscriptions, p rowbell.published, keys text[])
returns table (key text, scope text, document text, problem text, postponed boolean)
language plpgsql set search_path = pg_catalog, pg_temp set datestyle = 'ISO, YMD' set timezone = 'UTC' set intervalstyle = 'iso_8601'
set bytea_output = 'hex' set extra_float_digits = 1 set lc_monetary = 'C' set row_security = off set constraint_exclusion = off as $$
#variable_conflict use_column
declare
  -- A separate statement: the next one reads the column types, and needs a snapshot taken after the lock.
  source constant text := rowbell.index_lock(s, p);
  -- The sort computes all rows before it returns one. Rows returned before an error would stay in the result.
  query  constant text := format(
    'select r.key, r.scope, case when r.before < %1$s then r.document end, r.problem, r.before >= %1$s and r.document is not null '
    'from (select d.*, coalesce(sum(octet_length(d.document)) over (order by d.i rows between unbounded preceding and 1 preceding), 0) as before '
    'from (select r.i, r.key, r.scope, r.document::text, r.problem from (%2$s) as r offset 0) as d) as r order by r.i',
    rowbell.index_reading_max_bytes(), rowbell.index_documents_sql(s, p, source));
  ranges int[] := array[1, cardinality(keys)];
  first  int;
  last   int;
begin
  while cardinality(ranges) > 0 loop
    first := ranges[1];
    last := ranges[2];
    ranges := ranges[3:];
    begin
      return query execute query using keys[first:last], s.scope;
    exception when others then
      if rowbell.index_fault_of_system(sqlstate) then
        raise;
      elsif first = last then
        return query select keys[first], null, null, sqlerrm, false;
      else
        ranges := array[first, (first + last) / 2, (first + last) / 2 + 1, last] || ranges;
      end if;
    end;
  end loop;
end $$;

-- Reads the current state of the rows that some events name, for external targets.
-- Rows, one for each event: seq, name, key, scope, document (NULL: deleted), state, problem. state is NULL on success, `later` if the
-- row was postponed, 55000 for a permanent problem, and another SQLSTATE if the job should be retried.
create or replace function rowbell.index_read(subscription int, seqs bigint[])
returns table (seq bigint, name text, key text, scope text, document text, state text, problem text)
language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_column
declare
  s rowbell.subscriptions;
  p rowbell.published;
  g record;
begin
  select * into s from rowbell.subscriptions o where o.id = subscription;
  for g in select t.published_id, array_agg(e.seq) as seqs, array_agg(e.key) as keys, array_agg(distinct e.key) as distinct_keys,
                  min(left(t.type, -length(e.op) - 1)) as name
             from rowbell.events e join rowbell.event_types t on t.id = e.type_id
            where e.seq = any (seqs) and e.key is not null group by t.published_id loop
    begin
      select * into p from rowbell.published_tables() o where o.id = g.published_id;
      if not found or cardinality(p.key) = 0 then
        return query select u.seq, g.name, u.key, null, null, '55000', format('table %s is not published with a key', g.name)
          from unnest(g.seqs, g.keys) as u(seq, key);
        continue;
      end if;
      return query select u.seq, p.name, u.key, r.scope, r.document, case when r.problem is not null then '55000' when r.postponed then 'later' end, r.problem
                     from unnest(g.seqs, g.keys) as u(seq, key) join rowbell.index_read_rows(s, p, g.distinct_keys) as r on r.key = u.key;
    exception when others then
      if sqlstate in ('40001', '40P01', '57014') or left(sqlstate, 2) = '53' then
        raise;
      end if;
      return query select u.seq, g.name, u.key, null, null, sqlstate, rowbell.index_problem(sqlstate, sqlerrm, p)
        from unnest(g.seqs, g.keys) as u(seq, key);
    end;
  end loop;
end $$;

-- Returns for each key of one table whether it should have a document.
create or replace function rowbell.index_read_keys(subscription int, name text, keys text[])
returns table (key text, is_there boolean)
language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_column
declare
  s rowbell.subscriptions;
  p rowbell.published;
begin
  select * into s from rowbell.subscriptions o where o.id = subscription;
  select * into p from rowbell.published_tables() o where o.name = index_read_keys.name and o.tenant is null;
  return query select r.key, r.document is not null or r.postponed from rowbell.index_read_rows(s, p, keys) as r;
exception when insufficient_privilege or undefined_column then
  raise exception using errcode = sqlstate, message = rowbell.index_problem(sqlstate, sqlerrm, p);
end $$;

-- The next keys of a table for a walk.
create or replace function rowbell.index_next_keys(s rowbell.subscriptions, p rowbell.published, after_key text, "limit" int) returns text[]
language plpgsql set search_path = pg_catalog, pg_temp set datestyle = 'ISO, YMD' set timezone = 'UTC' set intervalstyle = 'iso_8601'
set bytea_output = 'hex' set extra_float_digits = 1 set lc_monetary = 'C' set row_security = off set constraint_exclusion = off as $$
declare
  source constant text := rowbell.index_lock(s, p);   -- a separate statement: see index_read_rows
  keys text[];
begin
  execute format('select array(%s)', rowbell.index_next_keys_sql(p, after_key is not null, source)) into keys using after_key, "limit";
  return keys;
end $$;

-- Reads one step of a walk for an external target: at most "limit" rows after a key.
-- Rows, in key order: key, scope, document (NULL: outside the scope, soft-deleted, or gone in between), problem, postponed.
create or replace function rowbell.index_walk_rows(subscription int, name text, after_key text, "limit" int)
returns table (key text, scope text, document text, problem text, postponed boolean)
language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_column
declare
  s    rowbell.subscriptions;
  p    rowbell.published;
  keys text[];
begin
  select * into s from rowbell.subscriptions o where o.id = subscription;
  select * into p from rowbell.published_tables() o where o.name = index_walk_rows.name and o.tenant is null;
  keys := rowbell.index_next_keys(s, p, after_key, "limit");
  return query select o.key, r.scope, r.document, r.problem, r.postponed
                 from unnest(keys) with ordinality as o(key, i) join rowbell.index_read_rows(s, p, keys) as r on r.key = o.key order by o.i;
exception when insufficient_privilege or undefined_column then
  raise exception using errcode = sqlstate, message = rowbell.index_problem(sqlstate, sqlerrm, p);
end $$;
