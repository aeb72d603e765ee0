-- What the generated capture functions call while a statement of the application runs.

-- True if the relation is the published table or one of its partitions or children. A detached partition keeps its triggers, and they
-- must capture nothing. The stored OIDs are checked first, because rowbell.published_tables() is slower.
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

-- The OID if that relation has this name, else NULL. After a restore, the OID may belong to another table. It is declared immutable so
-- that the planner computes it once for each trigger and session. That is safe, because a trigger never moves to another table.
create or replace function rowbell.oid_if_named(relation oid, table_name text, schema_name text) returns oid
language sql immutable
return case when (pg_identify_object_as_address('pg_class'::regclass, relation, 0)).object_names = array[schema_name, table_name]
            then relation end;

-- Pairs the rows of two cursors over the rendered transition tables (key, scope, gone, image). An UPDATE adds old and new rows in the
-- same order, so they are paired by position and read once. A join or a sort would spill large sets to disk again, TOAST values
-- included.
create or replace function rowbell.capture_pairs(old_rows refcursor, new_rows refcursor)
returns table (old_key text, old_scope text, old_gone boolean, new_key text, new_scope text, new_gone boolean, changed boolean)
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

-- A TRUNCATE of a table with partitions or children fires the trigger of each of them, the root's first. The BEFORE
-- trigger counts those that will follow, and their AFTER triggers count down: one event for the whole statement. The count is
-- in a table of ours, since a setting could be changed by the writer.
--
-- The table is never searched. ON CONFLICT and a ctid take no predicate locks, so serializable TRUNCATEs do not conflict here (G8).
create or replace function rowbell.truncate_is_covered(published_id int, relation oid, trigger_when text) returns boolean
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
    insert into rowbell.truncating as t (published_id, xact, left_to_skip) values (published_id, pg_current_xact_id(), following)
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
