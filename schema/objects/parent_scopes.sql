-- The tenant of a root that takes the scope of its parent. The root's event names the parent, whose scope can only be
-- read later, when it may belong to another tenant. But the parent has net changes, so each scope that it leaves has a
-- delete in rowbell.steps. The tenant is certain if these deletes and the present row name only one.

-- True if a link to the root is spelled as the root's key, so that no table need be searched for it.
create or replace function rowbell.link_is_key(root rowbell.published, columns text[]) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return columns = root.key::text[] and cardinality(columns) = (
    select count(*) from pg_attribute a
     where a.attrelid = root.relation and a.attname = any (root.key)
       and a.atttypid in ('int2'::regtype, 'int4'::regtype, 'int8'::regtype, 'uuid'::regtype));
end $$;

-- Returns a link without the type that a polymorphic one ends with. A link of another type leads nowhere.
create or replace function rowbell.link_of_type(link jsonb, type text) returns jsonb
language sql immutable
return case when type is null or link is null then link when link ->> -1 = type then link - -1 else '[null]' end;

-- Returns the key that has the values of a link, or NULL if one of them is NULL.
create or replace function rowbell.link_key(link jsonb) returns text
language plpgsql immutable strict set search_path = pg_catalog, pg_temp as $$
begin
  return (select string_agg(rowbell.percent_encode(v.value), '/' order by v.place)
            from jsonb_array_elements_text(link) with ordinality as v (value, place) where not link @> '[null]');
end $$;

-- Returns the root's link to the parent before (`delete`) or after (`create`) an event. NULL if the event lacks it.
create or replace function rowbell.parent_link(
  declared rowbell.object_types, root rowbell.published, event rowbell.events, side text)
returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  event.op := case event.op when 'update' then side else event.op end;
  return (select rowbell.link_of_type(link, n.type)
            from rowbell.join_nodes(declared.settings) n
           cross join rowbell.join_event_links(event, root, n.ours) as link
           where n.id = (declared.settings -> 'scope_node')::int);
end $$;

-- Returns the scope that a parent had when an event was committed, or the reason to doubt it. `present` has the scope
-- of each parent that exists, and was read before this statement. Raises 55006 while a relay has yet to fold a delete.
create or replace function rowbell.parent_scope(
  declared rowbell.object_types, event rowbell.events, link jsonb, present jsonb, out scope text, out doubt text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  parent     constant rowbell.published := (
    select p from rowbell.published p where p.name = declared.settings #>> '{joined,1,name}' and p.tenant is null);
  parent_key constant text := rowbell.link_key(link);
  departed   record;
begin
  if link @> '[null]' then   -- a row without a parent has no tenant
    return;
  end if;
  select array_agg(e.scope) as scopes, bool_or(e.key is null) as in_bulk,
         bool_or(e.fanned_out_at is null and e.retry_at is null and e.poisoned_at is null) as is_pending
    into departed from rowbell.departures_since(parent, parent_key, event) e;
  if departed.is_pending then
    raise exception 'a change of table % waits for a relay', parent.name using errcode = 'object_in_use';
  end if;
  select min(s), case when link is null then 'the event does not name its parent'
                      when event.occurred_at <= declared.doubts_until
                        then format('the changes of table %s since then are not all known', parent.name)
                      when departed.in_bulk then format('table %s was changed as a whole meanwhile', parent.name)
                      when count(*) = 0 then format('its row of %s does not exist', parent.name)
                      when count(*) > 1 then format('its row of %s has changed its tenant meanwhile', parent.name) end
    into scope, doubt
    from (select unnest(departed.scopes) union select present ->> parent_key where present ? parent_key) as tenants (s);
  scope := case when doubt is null then scope end;
  doubt := 'the tenant is in doubt: ' || doubt || '. A requeue cannot help: end this job with rowbell job cancel';
end $$;

-- Returns what a root's event is for each tenant. A row that gets a parent of another tenant is deleted for one and
-- created for the other, as with a scope column.
create or replace function rowbell.parent_changes(
  declared rowbell.object_types, root rowbell.published, event rowbell.events, present jsonb)
returns table (op text, scope text, doubt text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
declare
  old_link constant jsonb := rowbell.parent_link(declared, root, event, 'delete');
  new_link constant jsonb := rowbell.parent_link(declared, root, event, 'create');
  before   record;
  after    constant record := rowbell.parent_scope(declared, event, new_link, present);
begin
  before := after;
  if old_link is distinct from new_link then
    before := rowbell.parent_scope(declared, event, old_link, present);
  end if;
  if coalesce(before.doubt, after.doubt) is not null then
    return query values (event.op, null, coalesce(before.doubt, after.doubt));
  elsif before.scope is distinct from after.scope then
    return query values ('delete', before.scope, null), ('create', after.scope, null);
  else
    return query values (event.op, after.scope, null);
  end if;
end $$;

-- Notes that the moves of a table's rows are not all known up to this time.
create or replace function rowbell.parents_doubt(parent text, until timestamptz) returns void
language sql
begin atomic
  update rowbell.object_types o set doubts_until = greatest(o.doubts_until, until)
   where o.settings ? 'scope_node' and o.settings #>> '{joined,1,name}' = parent;
  update rowbell.ended_types o set doubts_until = greatest(o.doubts_until, until)
   where o.settings ? 'scope_node' and o.settings #>> '{joined,1,name}' = parent;
end;

-- Notes up to when the deletes of parents are lost with these events, which are about to be pruned.
create or replace function rowbell.parents_note_pruning(events tid[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if events <> '{}' and exists (select from rowbell.built_types() o where o.settings ? 'scope_node') then
    perform rowbell.parents_doubt(p.name, lost.until)
      from (select (select t.published_id from rowbell.event_types t where t.id = e.type_id), max(e.fanned_out_at)
              from rowbell.events e where e.ctid = any (events) and (e.op = 'delete' or e.key is null)
             group by 1) as lost (published_id, until)
      join rowbell.published p on p.id = lost.published_id;
  end if;
end $$;
