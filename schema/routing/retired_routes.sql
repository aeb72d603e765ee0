-- When a table gets another name or is unpublished, its types are retired. Their last events may still be ahead of the
-- relays, or in an open transaction. So a subscription keeps their routes when its types change. An index does not: it
-- reads the rows again.

-- Returns the retired types that a subscription has routes for, and may still get.
create or replace function rowbell.routes_retired(target rowbell.subscriptions) returns int[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(
    select t.id from rowbell.routes r join rowbell.event_types t on t.id = r.type_id
     where r.subscription_id = target.id and target.kind <> 'index' and t.published_id is not null
       and not exists (select from rowbell.published p where p.name = left(t.type, -7))
       and rowbell.route_allowed(target, t));
end $$;

-- Deletes the routes that were only kept, because a table has this name again.
create or replace function rowbell.routes_revive(table_name text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  delete from rowbell.routes r using rowbell.event_types t, rowbell.subscriptions s
   where t.type in (table_name || '.create', table_name || '.update', table_name || '.delete')
     and r.type_id = t.id and s.id = r.subscription_id and s.kind <> 'index' and not rowbell.route_wanted(s, t);
end $$;
