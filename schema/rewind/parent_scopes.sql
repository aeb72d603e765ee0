-- The tenant of a root that takes the scope of its parent. The root's event names the parent, whose scope is that of
-- its first later departure, or else its present one. A root's writer does not lock the parent, so a departure whose
-- order is not proven may be later or not. The tenant is certain if all that remain possible name only one.

-- Returns the table that has a type's scope.
create or replace function rowbell.object_parent(declared rowbell.object_types) returns rowbell.published
language sql stable
return (select p from rowbell.published p where p.name = rowbell.object_scope_table(declared) and p.tenant is null);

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

-- Returns the scope that a parent had before (`delete`) or after (`create`) the transaction of an event, or the reason
-- to doubt it. `present` has the scope of each parent that exists, and was read before this statement. Raises 55006
-- while a relay has yet to fold a delete.
create or replace function rowbell.parent_scope(
  declared rowbell.object_types, event rowbell.events, link jsonb, side text, present jsonb,
  out scope text, out doubt text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  parent     constant rowbell.published := rowbell.object_parent(declared);
  parent_key constant text := rowbell.link_key(link);
  subject    constant text := parent.name || '/' || parent_key;
  departure  rowbell.events;
  earlier    rowbell.events;   -- the last departure that is not later
  later      bigint;           -- the first that is
  scopes     text[];           -- that the parent may have had; '' is none
  in_bulk    text[];           -- the scopes of the collection events before `later`
begin
  if link @> '[null]' then   -- a row without a parent has no tenant
    return;
  end if;
  for departure in select * from rowbell.departures(parent, parent_key, event) loop
    if num_nonnulls(departure.fanned_out_at, departure.retry_at, departure.poisoned_at) = 0 then
      raise exception 'a change of table % waits for a relay', parent.name using errcode = 'object_in_use';
    elsif (case when departure.xact = event.xact then side = 'create'
                else rowbell.committed_before(departure, event, subject) end) then
      earlier := departure;
    elsif departure.key is null then
      in_bulk := in_bulk || coalesce(departure.scope, '');
    else
      scopes := scopes || coalesce(departure.scope, '');
      later := case when departure.xact = event.xact or rowbell.committed_before(event, departure, event.subject)
                    then departure.seq end;
      exit when later is not null;
    end if;
  end loop;
  if later is null and present ? parent_key then
    scopes := scopes || coalesce(present ->> parent_key, '');
  end if;
  if earlier.key is not null and not exists (select from rowbell.steps s   -- it was deleted, and did not move
                                              where (s.xact, s.subject, s.op)
                                                    = (earlier.xact, earlier.subject, 'create'))
     and (scopes is null or (select min(e.seq) > event.seq from rowbell.row_events(subject) e
                              where e.seq > earlier.seq and e.op = 'create')) then
    scopes := case when earlier.xact = event.xact then array[coalesce(earlier.scope, '')] end;
  end if;
  doubt := 'the tenant is in doubt: ' || case
    when link is null then 'the event does not name its parent'
    when event.occurred_at <= declared.doubts_until
         or rowbell.changes_are_lost(rowbell.table_type_ids(parent.name), event.occurred_at, only_departures => true)
      then format('the changes of table %s since then are not all known', parent.name)
    -- A bulk write that moves a row has an event for each of the two scopes.
    when '*' = any (in_bulk) or scopes[1] = any (in_bulk) and scopes[1] <> any (in_bulk)
      then format('table %s was changed as a whole meanwhile', parent.name)
    when scopes is null then format('its row of %s does not exist', parent.name)
    when scopes[1] <> any (scopes) then format('its row of %s has changed its tenant at about that time', parent.name)
    end || '. A requeue cannot help: end this job with rowbell job cancel';
  scope := case when doubt is null then nullif(scopes[1], '') end;
end $$;

-- Returns what a root's event is for each tenant. A row that gets a parent of another tenant is deleted for one and
-- created for the other, as with a scope column. In doubt, it returns all that the event may be.
create or replace function rowbell.parent_changes(
  declared rowbell.object_types, root rowbell.published, event rowbell.events, present jsonb)
returns table (op text, scope text, doubt text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
declare
  old_link constant jsonb := rowbell.parent_link(declared, root, event, 'delete');
  new_link constant jsonb := rowbell.parent_link(declared, root, event, 'create');
  before   record;
  after    constant record :=
    rowbell.parent_scope(declared, event, new_link, replace(event.op, 'update', 'create'), present);
begin
  before := after;
  if old_link is distinct from new_link then
    before := rowbell.parent_scope(declared, event, old_link, 'delete', present);
  end if;
  if coalesce(before.doubt, after.doubt) is not null then
    return query select unnest(event.op || case when old_link is distinct from new_link
                                                then '{delete,create}'::text[] end),
                        null, coalesce(before.doubt, after.doubt);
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
