-- What the generated capture functions call while a statement of the application runs.

-- True if the relation is the published table or one of its partitions or children. A detached partition keeps its
-- triggers, and they must capture nothing. The stored OIDs are checked first, because rowbell.published_tables() is
-- slower.
create or replace function rowbell.capture_covers(published_id int, relation oid) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  above constant oid[] := array(
    with recursive above as (
      select relation as relation
      union select i.inhparent from pg_inherits i join above a on i.inhrelid = a.relation where not i.inhdetachpending)
    select a.relation from above a);
begin
  perform from rowbell.published p join pg_proc f on f.oid = p.function_oid
    where p.id = published_id and p.relation_oid = any (above) and f.proname = 'capture_' || published_id || '_insert'
      and f.pronamespace = 'rowbell'::regnamespace;
  if found then
    return true;
  end if;
  return exists (select from rowbell.published_tables() p where p.id = published_id and p.relation = any (above));
end $$;

-- True if the ids in a capture function belong to this installation. It is false for functions that were loaded from a
-- dump without data: their type ids would mean other types here. A snapshot that is too old to see the types is also
-- too old to see the functions.
--
-- It is declared immutable so that the planner computes it once for each trigger and session. That is safe, because a
-- false result only leads to capture_covers, and publish replaces the functions.
create or replace function rowbell.capture_is_ours(published_id int, type_id int) returns boolean
language plpgsql immutable set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
#variable_conflict use_variable
begin
  if exists (select from rowbell.event_types t where t.id = type_id and t.published_id = published_id)
     or exists (select from rowbell.published p join rowbell.event_types t on t.type = p.name || '.create'
                 where p.id = published_id and p.tenant is not null and t.id = type_id) then
    return true;
  end if;
  return not exists (select from pg_proc f
                      where f.proname = format('capture_%s_insert', published_id)::name
                        and f.pronamespace = 'rowbell'::regnamespace);
end $$;

-- Returns the relation's OID if the relation has this name now, whatever the snapshot. Otherwise returns NULL. It
-- compares texts, because a session's first comparison of arrays reads all operator classes.
create or replace function rowbell.oid_if_named(relation oid, table_name text, schema_name text) returns oid
language sql immutable
return case when (pg_identify_object_as_address('pg_class'::regclass, relation, 0)).object_names::text
                 = array[schema_name, table_name]::text
            then relation end;

-- Pairs the rows of two cursors over the rendered transition tables (key, scope, gone, image). An UPDATE adds old and
-- new rows in the same order, so they are paired by position and read once. A join or a sort would spill large sets to
-- disk again, TOAST values included.
create or replace function rowbell.capture_pairs(old_rows refcursor, new_rows refcursor)
returns table (old_key text, old_scope text, old_gone boolean,
               new_key text, new_scope text, new_gone boolean, changed boolean)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  o record;
  n record;
begin
  if false then   -- for plpgsql_check, which cannot see through a cursor. The image may be of any composite type.
    perform 'PRAGMA:TYPE: o (key text, scope text, gone boolean, image pg_class)';
    perform 'PRAGMA:TYPE: n (key text, scope text, gone boolean, image pg_class)';
  end if;
  loop
    fetch old_rows into o;
    fetch new_rows into n;
    exit when o.gone is null and n.gone is null;
    old_key := o.key;
    old_scope := o.scope;
    old_gone := o.gone;
    new_key := n.key;
    new_scope := n.scope;
    new_gone := n.gone;
    changed := o.image *<> n.image;   -- NULL: one of the two is missing
    return next;
  end loop;
end $$;

-- True if a key can be appended to a URL path. A URL resolves a part . or .. even when it is percent-encoded.
create or replace function rowbell.key_fits(key text) returns boolean
language sql immutable
return octet_length(key) <= 1024 and key collate "C" !~ '(^|/)[.][.]?(/|$)';

-- Returns the key of an event from a key of one column with this plain type. If the column has lost that type, an unfit
-- key is NULL. It is inlined, like rowbell.plain_key.
create or replace function rowbell.plain_event_key(value anyelement, type oid) returns text
language sql stable as $$
  select case when rowbell.type_is(case when false then value end, type)
                or rowbell.key_fits(rowbell.plain_key(value, type)) then rowbell.plain_key(value, type) end $$;

-- Returns the changes that an UPDATE made. If the rows of a pair have different keys, they are joined on the key
-- instead. A row that exists before but not after (changed key or scope, soft delete) is a delete. A row that exists
-- only after is a create, and comes last. The function is declared stable so that it is inlined.
create or replace function rowbell.capture_changes(old_rows refcursor, new_rows refcursor)
returns table (op text, scope text, key text)
language sql stable
begin atomic
  with pairs as (select p.* from rowbell.capture_pairs(old_rows, new_rows) as p),
  leaves as (select p.* from pairs p where p.old_key <> p.new_key or p.new_key is null),
  comes as (select p.* from pairs p where p.old_key <> p.new_key or p.old_key is null),
  rows as (
    select p.* from pairs p where p.old_key = p.new_key
    union all
    select o.old_key, o.old_scope, o.old_gone, n.new_key, n.new_scope, n.new_gone, true
      from leaves o left join comes n on n.new_key = o.old_key
    union all
    select null, null, null, n.new_key, n.new_scope, n.new_gone, true
      from comes n where not exists (select from leaves o where o.old_key = n.new_key))
  select v.op,
         case v.op when 'delete' then v.old_scope else v.new_scope end,
         case v.op when 'delete' then v.old_key else v.new_key end
    from (select r.*, unnest(case when r.old_gone is not false
                                    then case when not r.new_gone then '{create}'::text[] end
                                  when r.new_gone is not false then '{delete}'
                                  when r.old_scope is distinct from r.new_scope then '{delete,create}'
                                  when r.changed then '{update}' end) as op
            from rows r) v;
end;

-- Records the events of an UPDATE that needs pairing, and returns whether there were any. All tables share this
-- function, so a session keeps its large plans only once. If no key can be unfit, a simpler statement runs, which need
-- not store the changes.
create or replace function rowbell.capture_updates(
  old_rows refcursor, new_rows refcursor, name text, create_id int, update_id int, delete_id int, unfit_keys boolean)
returns boolean
language plpgsql set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
begin
  if not unfit_keys then
    insert into rowbell.events (type_id, scope, key, op, subject)
    select case c.op when 'create' then create_id when 'update' then update_id else delete_id end,
           c.scope, c.key, c.op, coalesce(name || '/' || c.key, name)
      from rowbell.capture_changes(old_rows, new_rows) c;
    return found;
  end if;
  with changes as (
    select case c.op when 'create' then create_id when 'update' then update_id else delete_id end as type_id, c.*
      from rowbell.capture_changes(old_rows, new_rows) c)
  insert into rowbell.events (type_id, scope, key, op, subject)
  select c.type_id, c.scope, c.key, c.op, name || '/' || c.key from changes c where rowbell.key_fits(c.key)
  union all
  select distinct c.type_id, c.scope, null, c.op, name from changes c where rowbell.key_fits(c.key) is not true;
  return found;
end $$;

-- True if this TRUNCATE trigger must record no event, because another trigger records one for the whole statement.
--
-- A TRUNCATE of a table with partitions or children fires the trigger of each of them, the root's first. The BEFORE
-- trigger counts the triggers that will follow, and these count down. The count is in rowbell.truncating, since the
-- writer could change a setting.
--
-- That table is never searched. ON CONFLICT and a ctid take no predicate locks, so serializable TRUNCATEs do not
-- conflict here (G8).
create or replace function rowbell.truncate_is_covered(published_id int, relation oid, trigger_when text)
returns boolean
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_tidscan = on as $$
#variable_conflict use_variable
declare
  following int;
  counter   tid;
begin
  if trigger_when = 'BEFORE' then
    with recursive below as (
      select i.inhrelid from pg_inherits i where i.inhparent = relation and not i.inhdetachpending
      union select i.inhrelid from pg_inherits i join below b on i.inhparent = b.inhrelid where not i.inhdetachpending)
    select count(*) into following from below b
      join pg_trigger g on g.tgrelid = b.inhrelid and g.tgname = '~rowbell_truncate' and g.tgenabled in ('O', 'A');
    insert into rowbell.truncating as t (published_id, xact, left_to_skip)
      values (published_id, pg_current_xact_id(), following)
      on conflict on constraint truncating_pkey do update set left_to_skip = excluded.left_to_skip
        where t.left_to_skip = 0;   -- else this is a partition that has partitions: its root has counted
    return true;
  end if;
  if not exists (select from pg_inherits i where i.inhrelid = relation) then
    return false;
  end if;
  insert into rowbell.truncating as t (published_id, xact, left_to_skip) values (published_id, pg_current_xact_id(), -1)
    on conflict on constraint truncating_pkey do update set left_to_skip = t.left_to_skip - 1
    returning t.ctid, t.left_to_skip into counter, following;
  if following <= 0 then
    delete from rowbell.truncating t where t.ctid = counter;
  end if;
  return following >= 0;
end $$;
