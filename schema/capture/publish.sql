-- rowbell.publish. It runs as the caller, who owns the table and can lock it and create its triggers. Steps that
-- need the schema's owner are calls (calls.sql), handled by the *_as workers. A worker checks its arguments against the catalog, and
-- the functions that it creates stay safe however the table changes later.

-- True if the capture functions equal those that would be generated now. Detects a renamed column, a changed type or a changed mode.
create or replace function rowbell.capture_is_current(p rowbell.published) returns boolean
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select bool_and(f.prosrc is not null)
    from unnest(rowbell.capture_kinds()) as op
    left join pg_proc f on f.oid = to_regprocedure(format('rowbell.%I()', 'capture_' || (p).id || '_' || op))
                       and f.prosrc = rowbell.capture_body(p, op);
end;

-- The steps of publish that need the schema's owner (arguments.step). `look` checks privileges and options. `make` applies them. Both
-- return {id, changed}; changed is true if the functions or options differ from the stored ones. `lend` and `return`: see publish_lend.
create or replace function rowbell.publish_as(caller name, arguments jsonb) returns jsonb
language plpgsql security definer set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  class       pg_class;
  was         rowbell.published;
  p           rowbell.published;
  column_name name;
  taken       regclass;
begin
  if arguments ->> 'step' in ('lend', 'return') then
    perform rowbell.publish_lend(caller, (arguments ->> 'id')::int, arguments ->> 'step' = 'lend');
    return null;
  end if;
  select c.* into class from pg_class c where c.oid = (arguments ->> 'relation')::oid;
  p.relation := class.oid;
  p.scope := arguments ->> 'scope';
  p.soft_delete := arguments ->> 'soft_delete';
  p.webhook := coalesce((arguments ->> 'webhook')::boolean, rowbell.webhook_default());
  p.name := coalesce(arguments ->> 'name', class.relname);
  p.capture := coalesce(arguments ->> 'capture', 'rows');
  p.lastval := arguments ->> 'lastval';
  if jsonb_typeof(arguments -> 'watch') = 'array' then
    p.watch := array(select c from jsonb_array_elements_text(arguments -> 'watch') as c);
  end if;
  if jsonb_typeof(arguments -> 'key') = 'array' then
    p.key := array(select c from jsonb_array_elements_text(arguments -> 'key') as c);
  end if;
  if jsonb_typeof(arguments -> 'subscope') = 'array' then
    p.subscope := nullif(array(select c from jsonb_array_elements_text(arguments -> 'subscope') as c), '{}');
  end if;
  if class.oid is null or not rowbell.owns(caller, class.oid) then
    raise exception 'rowbell.publish: must be owner of table %', coalesce(class.oid::regclass::text, arguments ->> 'relation')
      using errcode = 'insufficient_privilege';
  end if;
  if class.relkind not in ('r', 'p') then
    raise exception 'rowbell.publish: % is not a table', p.relation
      using errcode = 'wrong_object_type', hint = 'Publish the tables that it is made of.';
  end if;
  if class.relpersistence = 't' or class.relnamespace in ('pg_catalog'::regnamespace, 'rowbell'::regnamespace, 'information_schema'::regnamespace) then
    raise exception 'rowbell.publish: % is a temporary or a system table', p.relation using errcode = 'wrong_object_type';
  end if;
  if class.relispartition then
    raise exception 'rowbell.publish: % is a partition', p.relation
      using errcode = 'wrong_object_type', hint = 'Publish the partitioned table: its partitions are covered.';
  end if;
  if p.name = '' or p.name ~ '[\s*]' or octet_length(p.name) > 190 or p.name = 'rowbell' or starts_with(p.name, 'rowbell.') then
    raise exception 'rowbell.publish: % cannot be a name: 1 to 190 bytes, no white space, no *, not rowbell', quote_literal(p.name)
      using errcode = 'invalid_parameter_value', hint = 'Pass name => ''...''.';
  end if;
  if p.capture not in ('rows', 'collection') then
    raise exception 'rowbell.publish: capture is rows or collection, not %', quote_literal(p.capture) using errcode = 'invalid_parameter_value';
  end if;
  if cardinality(p.subscope) > 3 then
    raise exception 'rowbell.publish: a scope has at most 4 columns' using errcode = 'invalid_parameter_value';
  elsif p.subscope is not null and p.scope is null then
    raise warning 'rowbell.publish: table % has a subscope but no scope, so no tenant receives its rows', p.relation
      using hint = 'Pass scope => ''...''.';
  end if;
  if p.key is null then
    select coalesce(array_agg(a.attname order by k.i), '{}') into p.key
      from pg_index i cross join unnest(i.indkey::int2[]) with ordinality as k(attnum, i)
      join pg_attribute a on a.attrelid = i.indrelid and a.attnum = k.attnum
     where i.indrelid = p.relation and i.indisprimary;
  end if;
  foreach column_name in array p.key || p.scope || p.subscope || p.soft_delete || coalesce(p.watch, '{}') loop
    continue when column_name is null;
    if not exists (select from pg_attribute a where a.attrelid = p.relation and a.attname = column_name
                   and a.attnum > 0 and not a.attisdropped) then
      raise exception 'rowbell.publish: column % of table % does not exist', quote_ident(column_name), p.relation
        using errcode = 'undefined_column';
    end if;
  end loop;
  -- PostgreSQL 18 computes a virtual column when it is read, so triggers never see its value. Its value changes only if a stored column
  -- changes.
  select a.attname into column_name from pg_attribute a
   where a.attrelid = p.relation and a.attname = any (p.key || p.scope || p.subscope || p.soft_delete || p.watch) and a.attgenerated not in ('', 's') limit 1;
  if found then
    raise exception 'rowbell.publish: column % of table % is a virtual generated column', quote_ident(column_name), p.relation
      using errcode = 'feature_not_supported', hint = 'Triggers do not see its value: make it STORED, or name the columns that it is made of.';
  end if;
  if exists (select from pg_attribute a where a.attrelid = p.relation and starts_with(a.attname, 'rowbell$')) then
    raise exception 'rowbell.publish: table % has a column whose name begins with rowbell$', p.relation
      using errcode = 'reserved_name';
  end if;
  if cardinality(p.key) > 0 and not exists (
      select from pg_index i
       where i.indrelid = p.relation and i.indisunique and i.indimmediate and i.indisvalid and i.indpred is null and i.indexprs is null
         and (select array_agg(a.attname order by a.attname)
                from unnest(i.indkey::int2[]) with ordinality as c(attnum, n)
                join pg_attribute a on a.attrelid = i.indrelid and a.attnum = c.attnum where c.n <= i.indnkeyatts)
           = (select array_agg(k order by k) from unnest(p.key) as k)) then
    raise exception 'rowbell.publish: (%) of table % is not unique', array_to_string(p.key, ', '), p.relation
      using errcode = 'invalid_column_reference', hint = 'A key needs a unique constraint on exactly these columns, not deferrable.';
  end if;
  if exists (select from pg_attribute a where a.attrelid = p.relation and a.attname = any (p.key) and not a.attnotnull) then
    raise exception 'rowbell.publish: a key column of table % may be NULL', p.relation
      using errcode = 'not_null_violation', hint = 'Set the key columns NOT NULL.';
  end if;
  p.attnums := coalesce((select jsonb_object_agg(a.attname, a.attnum) from pg_attribute a
                          where a.attrelid = p.relation and a.attname = any (p.key || p.scope || p.subscope || p.soft_delete || p.watch)), '{}');

  p.relation_schema := (select n.nspname from pg_namespace n where n.oid = class.relnamespace);
  p.relation_name := class.relname;
  p.relation_oid := class.oid;
  p.parts := rowbell.published_parts(class.oid);
  was := rowbell.published_of(class.oid);
  p.id := was.id;
  p.function_oid := to_regprocedure(format('rowbell.capture_%s_insert()', p.id));
  if was = p and rowbell.capture_is_current(p) then
    return jsonb_build_object('id', p.id, 'changed', false);
  elsif arguments ->> 'step' = 'look' then
    return jsonb_build_object('id', p.id, 'changed', true);
  end if;

  perform pg_advisory_xact_lock(x'726f7765'::int, 0);
  select o.relation into taken from rowbell.published_tables() o where o.name = p.name and o.id is distinct from p.id and o.relation is not null;
  if found then
    raise exception 'rowbell.publish: the name % is taken by table %', quote_literal(p.name), taken
      using errcode = 'duplicate_object', hint = 'Pass another name => ''...''.';
  end if;
  if exists (select from rowbell.event_types t
              where t.type = any (array[p.name || '.create', p.name || '.update', p.name || '.delete']) and t.published_id is null) then
    raise exception 'rowbell.publish: a domain event with the name %.create, .update or .delete is declared', p.name
      using errcode = 'duplicate_object', hint = 'Pass another name => ''...''.';
  end if;
  delete from rowbell.published o where o.name = p.name and o.id is distinct from p.id;
  if was.id is null then
    insert into rowbell.published (name, key, scope, soft_delete, watch, webhook, attnums, relation_schema, relation_name, relation_oid, parts, capture, lastval,
                                   subscope)
      values (p.name, p.key, p.scope, p.soft_delete, p.watch, p.webhook, p.attnums, p.relation_schema, p.relation_name, p.relation_oid, p.parts, p.capture, p.lastval,
              p.subscope)
      returning id into p.id;
  else
    update rowbell.published o
       set name = p.name, key = p.key, scope = p.scope, soft_delete = p.soft_delete, watch = p.watch, webhook = p.webhook, attnums = p.attnums,
           capture = p.capture, lastval = p.lastval, subscope = p.subscope
     where o.id = p.id;
  end if;
  insert into rowbell.event_types (type, published_id, description, webhook, owner)
    select p.name || '.' || op, p.id, format('A row of %s: %s', p.relation, op), p.webhook,
           (select pg_get_userbyid(c.relowner) from pg_class c where c.oid = p.relation)
      from unnest(array['create', 'update', 'delete']) as op
    on conflict on constraint event_types_type_key do update set published_id = excluded.published_id, webhook = excluded.webhook, owner = excluded.owner
      where (event_types.published_id, event_types.webhook) is distinct from (excluded.published_id, excluded.webhook);
  perform rowbell.capture_create(p);
  if was.id is not null then
    was.name := p.name;
    was.scope := p.scope;
    perform rowbell.published_parts_tell(was);
  end if;
  perform rowbell.published_note(p);
  return jsonb_build_object('id', p.id, 'changed', true);
end $$;

-- Captures every change of `relation` from now on. Calling it again changes the options. Options:
--   scope        column whose value says who may see the row's address
--   subscope     up to 3 more columns that divide the scope for streams, such as a team (docs/rows.md)
--   soft_delete  column that turns non-null when the row is deleted
--   watch        only updates that change one of these columns count; NULL: every column
--   key          unique, NOT NULL columns that address a row; NULL: the primary key, or none
--   name         `table` on the wire; NULL: the table's name without its schema
--   webhook      whether its events may be sent to webhooks; NULL: rowbell.webhook_default()
--   capture      rows: an event for each row; collection: one for each statement, at a constant cost
--   lastval      whether statements on it preserve lastval(); NULL: if a column takes values from a sequence
-- Readers never wait. Writers wait while triggers are created (see rowbell.lock_gently). If nothing changes, no lock is taken.
create or replace function rowbell.publish(relation regclass, scope name default null, soft_delete name default null,
  watch name[] default null, key name[] default null, name text default null, webhook boolean default null, capture text default 'rows',
  lastval boolean default null, subscope name[] default null)
returns void language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  arguments constant jsonb := jsonb_build_object('relation', relation::oid::bigint::text, 'scope', scope::text, 'soft_delete', soft_delete::text,
                                                 'watch', watch::text[], 'key', key::text[], 'name', name, 'webhook', webhook,
                                                 'capture', coalesce(capture, 'rows'), 'lastval', lastval, 'subscope', subscope::text[]);
  lock_timeout constant text := current_setting('lock_timeout');
  published jsonb;
  missing   text[];
  ddl       text;
begin
  if relation is null then
    raise exception 'rowbell.publish: relation is NULL' using errcode = 'null_value_not_allowed';
  end if;
  insert into rowbell.calls (name, arguments) values ('publish', arguments || '{"step": "look"}') returning result into published;
  missing := array(select t.ddl from rowbell.publish_triggers((published ->> 'id')::int, relation, arguments ->> 'capture', lastval) as t where not t.is_there);
  if not (published ->> 'changed')::boolean and missing = '{}' then
    return;
  end if;
  -- Lock all tables that need new triggers first, in the weakest sufficient mode, so that later steps rarely wait.
  perform rowbell.lock_gently(array(select distinct t.target::oid from rowbell.publish_triggers((published ->> 'id')::int, relation, arguments ->> 'capture', lastval) as t
                                     where not t.is_there), 'share row exclusive');
  perform set_config('lock_timeout', '1s', true);
  insert into rowbell.calls (name, arguments) values ('publish', arguments || '{"step": "make"}') returning result into published;
  missing := array(select t.ddl from rowbell.publish_triggers((published ->> 'id')::int, relation, arguments ->> 'capture', lastval) as t where not t.is_there);
  if missing <> '{}' then
    insert into rowbell.calls (name, arguments) values ('publish', published || '{"step": "lend"}');
    foreach ddl in array missing loop
      execute ddl;
    end loop;
    insert into rowbell.calls (name, arguments) values ('publish', published || '{"step": "return"}');
    select string_agg(t.name, ', ') into ddl from jsonb_each_text(rowbell.published_parts(relation)) as t(oid, name) join pg_class c on c.oid = t.oid::oid
     where c.relkind = 'f';
    if ddl is not null then
      raise warning 'rowbell.publish: below % are foreign tables (%): a statement on it is reported as a change of the whole collection', relation, ddl
        using hint = 'Detach them, or publish the tables that hold rows here, to get an event for each row.';
    end if;
  end if;
  perform set_config('lock_timeout', lock_timeout, true);   -- the setting would outlive the function
end $$;

-- The command that publishes a table again with its options and current column names. Dropped columns are omitted, except the scope:
-- without it, addresses would reach other subscribers, so a person must decide.
create or replace function rowbell.publish_command(p rowbell.published) returns text
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select format('select rowbell.publish(%L', coalesce((p).relation::text, format('%I.%I', (p).relation_schema, (p).relation_name)))
         || coalesce(', scope => ' || quote_literal(coalesce(min(c.now::text) filter (where c.was = (p).scope), (p).scope::text)), '')
         || coalesce(', subscope => ' || quote_literal((
              select array_agg(coalesce(n.now, s.was) order by s.i)
                from unnest((p).subscope) with ordinality as s(was, i) left join rowbell.published_columns(p) n on n.was = s.was)::text), '')
         || coalesce(', soft_delete => ' || quote_literal(min(c.now::text) filter (where c.was = (p).soft_delete)), '')
         || coalesce(', watch => ' || quote_literal((array_agg(c.now::text order by c.now) filter (where c.was = any ((p).watch) and c.now is not null))::text), '')
         || coalesce(', key => ' || quote_literal((case when bool_and(c.now is not null) filter (where c.was = any ((p).key))
              then array_agg(c.now::text order by array_position((p).key, c.was)) filter (where c.was = any ((p).key)) end)::text), '')
         || format(', name => %L', (p).name) || case when (p).webhook and rowbell.webhook_default() then '' else ', webhook => ' || (p).webhook end
         || case when (p).capture = 'rows' then '' else format(', capture => %L', (p).capture) end || coalesce(', lastval => ' || (p).lastval, '') || ')'
    from rowbell.published_columns(p) c;
end;
