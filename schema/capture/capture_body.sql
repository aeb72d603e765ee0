-- Writes the bodies of the capture functions. capture_body, at the end, puts the parts together.

-- True if statements on a table preserve lastval(). Without an explicit option, they do if a column takes values from a sequence.
create or replace function rowbell.keeps_lastval(relation oid, told boolean) returns boolean
language sql stable
begin atomic
  select coalesce(told, exists (
    select from pg_attribute a left join pg_attrdef d on d.adrelid = a.attrelid and d.adnum = a.attnum
     where a.attrelid = relation and not a.attisdropped and (a.attidentity <> '' or pg_get_expr(d.adbin, d.adrelid) like '%nextval(%')));
end;

-- The body of the function for one kind of statement.
create or replace function rowbell.capture_body(p rowbell.published, op text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  keyed    constant boolean := cardinality(p.key) > 0;
  -- PostgreSQL's error quotes this alias when a captured column is missing, so the alias gives the remedy.
  row_ref  constant text := '"rowbell.publish must be called again: row"';
  old_ref  constant text := '"rowbell.publish must be called again: old row"';
  new_ref  constant text := '"rowbell.publish must be called again: new row"';
  key_sql  constant text := coalesce(rowbell.capture_key_sql(p.relation, p.key, row_ref) || ' collate "C"', 'null::text');
  -- A condition that is true if a row's rendered key may exceed 1,024 bytes. It estimates without escaping: a byte becomes one %XX, or
  -- up to three if the encoding is not UTF-8. NULL if no key can be that long.
  long_sql constant text := (
    select format('%s > %s', string_agg(format('octet_length(%s)', rowbell.capture_text_sql(a, format('%s.%I', row_ref, a.attname))), ' + '),
                  (1024 - 40 * cardinality(p.key)) / case getdatabaseencoding() when 'UTF8' then 3 else 9 end)
      from pg_attribute a where a.attrelid = p.relation and a.attname = any (p.key) and not rowbell.capture_plain_type(a.atttypid)
    having count(*) > 0);
  event_op constant text := case op when 'insert' then 'create' else op end;
  scope_sql constant text := rowbell.capture_scope_sql(p, row_ref);
  gone_sql  text := 'false';
  image_sql text;
  address   text;   -- the columns that address a row, as one record
  stays_sql text;   -- the row exists before and after, at the same address
  old_side  text;   -- a transition table, rendered: key, scope, gone, image
  new_side  text;
  its_side  text;   -- the side whose rows become events
  emit      text;   -- the end of a statement: turns rows of changes(op, scope, key) into events
  emit_long text;   -- the same where a key may be long
  each      text;   -- an event for each row
  whole     text;   -- an event for each scope
  pairs     text;   -- the old and new rows of an UPDATE, paired
  create_id int; update_id int; delete_id int;
begin
  -- Runs with the writer's rights, so every name is qualified. The next trigger function recognizes the saved value by the id.
  if op = 'lastval' then
    return case when rowbell.keeps_lastval(p.relation, p.lastval) then format($body$
declare
  kept text;
begin
  begin
    kept := pg_catalog.set_config('rowbell.lastval',
      case when pg_catalog.current_setting('exit_on_error') operator(pg_catalog.=) 'on' then ''
           else pg_catalog.concat(':%s:', pg_catalog.lastval()) end, true);
  exception when others then
    kept := pg_catalog.set_config('rowbell.lastval', '', true);
  end;
  return null;
end $body$, p.id) else ' begin return null; end ' end;
  end if;
  select min(t.id) filter (where t.type = p.name || '.create'), min(t.id) filter (where t.type = p.name || '.update'),
         min(t.id) filter (where t.type = p.name || '.delete')
    into strict create_id, update_id, delete_id
    from rowbell.event_types t where t.published_id = p.id;
  if p.soft_delete is not null then
    gone_sql := format('%s.%I is distinct from null', row_ref, p.soft_delete);   -- IS NOT NULL would test each field of a composite
  end if;
  if p.watch is null then
    image_sql := row_ref;
  else
    -- The key and the scope are always watched: their change is a change of address.
    image_sql := format('row(%s)::record', (select string_agg(format('%s.%I', row_ref, w), ', ') from unnest(p.watch) as w));
  end if;
  old_side := format('select %s as key, %s as scope, %s as gone, %s as image from "rowbell$old" as %s',
                     key_sql, scope_sql, gone_sql, image_sql, row_ref);
  new_side := format('select %s as key, %s as scope, %s as gone, %s as image from "rowbell$new" as %s',
                     key_sql, scope_sql, gone_sql, image_sql, row_ref);
  its_side := case op when 'delete' then old_side else new_side end;
  emit := format($sql$
    insert into rowbell.events (type_id, scope, key, op, subject)
    select case c.op when 'create' then %s when 'update' then %s else %s end, c.scope, c.key, c.op, %L || c.key
      from changes c$sql$, create_id, update_id, delete_id, p.name || '/');
  emit_long := case when long_sql is null then emit else format($sql$%s where octet_length(c.key) <= 1024
    union all
    select distinct case c.op when 'create' then %s when 'update' then %s else %s end, c.scope, null, c.op, %L
      from changes c where octet_length(c.key) > 1024$sql$, emit, create_id, update_id, delete_id, p.name) end;
  each := format($sql$
    with sides as (%s), changes as (select %L as op, s.scope, s.key from sides s where not s.gone)$sql$, its_side, event_op);
  each := case when long_sql is null or op = 'update' then each || emit || ';' else format($sql$
    select true into long from %s as %s where %s limit 1;
    if found then%s%s;
    else%s%s;
    end if;$sql$, case op when 'delete' then '"rowbell$old"' else '"rowbell$new"' end, row_ref, long_sql, each, emit_long, each, emit) end;

  case op
  when 'insert', 'delete' then
    whole := format($sql$
    with sides as (%s)
    insert into rowbell.events (type_id, scope, key, op, subject)
    select distinct %s, s.scope, null, %L, %L from sides s where not s.gone;$sql$,
      its_side, case op when 'insert' then create_id else delete_id end, event_op, p.name);
  when 'update' then
    pairs := format($sql$
    open old_rows no scroll for %s;
    open new_rows no scroll for %s;
    with pairs as (select p.* from rowbell.capture_pairs(old_rows, new_rows) as p)$sql$, old_side, new_side);
    -- A wrong pair can only add an event: if every pair is equal, the table is as it was.
    whole := format(case when keyed then $sql$
    with sides as (%2$s union all %3$s)
    insert into rowbell.events (type_id, scope, key, op, subject)
    select distinct %4$s, s.scope, null, 'update', %5$L from sides s where not s.gone;$sql$ else $sql$%1$s
    insert into rowbell.events (type_id, scope, key, op, subject)
    select distinct %4$s, v.scope, null, 'update', %5$L
      from pairs p cross join lateral (values (p.old_scope), (p.new_scope)) as v(scope)
     where p.changed is distinct from false or p.old_scope is distinct from p.new_scope or p.old_gone is distinct from p.new_gone;
    close old_rows;
    close new_rows;$sql$ end, pairs, old_side, new_side, update_id, p.name);
    select format('row(%s)::record', string_agg(format('%s.%I', row_ref, a.attname), ', ' order by a.attnum)) into address
      from pg_attribute a where a.attrelid = p.relation and a.attname = any (p.key || p.scope || p.subscope);
    stays_sql := concat_ws(' and ',
      format('%s *= %s', replace(address, row_ref, old_ref), replace(address, row_ref, new_ref)),
      'not ' || replace(gone_sql, row_ref, old_ref), 'not ' || replace(gone_sql, row_ref, new_ref),
      'not ' || replace(long_sql, row_ref, new_ref));
    -- The usual case, one row that keeps its address, needs no pairing. In every other case, changed is NULL. If the rows of a pair
    -- have different keys, they are joined on the key instead. A row that exists before but not after (changed key or scope, soft
    -- delete) is a delete. A row that exists only after is a create, and comes last.
    each := format($sql$
    select case when %s and not exists (select from "rowbell$old" offset 1) then %s *<> %s end into changed
      from "rowbell$old" as %s left join "rowbell$new" as %s on true limit 1;
    if changed then%s
    elsif found and changed is null then%s,
    leaves as (select p.* from pairs p where p.old_key <> p.new_key or p.new_key is null),
    comes as (select p.* from pairs p where p.old_key <> p.new_key or p.old_key is null),
    rows as (
      select p.* from pairs p where p.old_key = p.new_key
      union all
      select o.old_key, o.old_scope, o.old_gone, n.new_key, n.new_scope, n.new_gone, true from leaves o left join comes n on n.new_key = o.old_key
      union all
      select null, null, null, n.new_key, n.new_scope, n.new_gone, true
        from comes n where not exists (select from leaves o where o.old_key = n.new_key)),
    changes as (
      select v.op, case v.op when 'delete' then v.old_scope else v.new_scope end as scope,
             case v.op when 'delete' then v.old_key else v.new_key end as key
        from (select r.*, unnest(case when r.old_key is null or r.old_gone then case when not r.new_gone then '{create}'::text[] end
                                      when r.new_key is null or r.new_gone then '{delete}'
                                      when r.old_scope is distinct from r.new_scope then '{delete,create}'
                                      when r.changed then '{update}' end) as op
                from rows r) v)%s;
    close old_rows;
    close new_rows;
    else
      return null;
    end if;$sql$,
      stays_sql, replace(image_sql, row_ref, old_ref), replace(image_sql, row_ref, new_ref), old_ref, new_ref,
      each, pairs, emit_long);
  when 'truncate' then
    -- For a table that is captured as a collection, this function handles every kind of statement (see publish_triggers).
    whole := format($sql$
    if tg_op = 'TRUNCATE' and rowbell.truncate_is_covered(%s, tg_relid, tg_when) then
      return null;
    end if;
    insert into rowbell.events (type_id, scope, key, op, subject)
    select case tg_op when 'INSERT' then %s when 'UPDATE' then %s else %s end, %L, null,
           case tg_op when 'INSERT' then 'create' when 'UPDATE' then 'update' else 'delete' end, %L;$sql$,
      p.id, create_id, update_id, delete_id, case when p.scope is not null then '*' end, p.name);
  end case;

  -- The published table is recognized by its OID and name. A partition, a child, or a renamed or restored table needs a lookup.
  return format($body$
declare
  kept bigint;%s
begin
  if tg_relid = rowbell.oid_if_named(%s, %L, %L)%s then%s
  elsif rowbell.capture_covers(%s, tg_relid) then%s
  end if;
  if found then%s%s
  end if;
  return null;
end $body$,
    case when op = 'update' then E'\n  changed  boolean;\n  old_rows refcursor;\n  new_rows refcursor;'
         when long_sql is not null then E'\n  long boolean;' else '' end,
    p.relation::oid, (select c.relname from pg_class c where c.oid = p.relation),
    (select n.nspname from pg_class c join pg_namespace n on n.oid = c.relnamespace where c.oid = p.relation),
    case when keyed and op <> 'truncate' then ' and current_setting(''rowbell.capture'', true) is distinct from ''collection''' else '' end,
    case when keyed and op <> 'truncate' then each else whole end,
    p.id,
    case when keyed and op <> 'truncate' then format($if$
    if current_setting('rowbell.capture', true) is distinct from 'collection' then%s
    else%s
    end if;$if$, each, whole) else whole end,
    case when rowbell.keeps_lastval(p.relation, p.lastval) then format($put$
    kept := nullif(split_part(current_setting('rowbell.lastval', true), ':%s:', 2), '')::bigint;
    kept := rowbell.lastval_put(kept);$put$, p.id) else '' end,
    case when (select i.wake from rowbell.installation i) = 'notify' then $wake$
    if rowbell.relays_sleep() then
      perform rowbell.wake_relay();
    end if;$wake$ else '' end);
end $$;
