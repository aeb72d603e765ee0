-- When a table gets another name or is unpublished, its types are retired. Their last events may still be ahead of the
-- relays, or in an open transaction. So a subscription keeps their routes when its types change. An index does not: it
-- reads the rows again. Nor does a builder, whose types list the former names.
--
-- The same holds for an object type whose source is ended by the same transaction, until its last events are built.

-- Returns the retired types that a subscription has routes for, and may still get.
create or replace function rowbell.routes_retired(target rowbell.subscriptions) returns int[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(
    select t.id from rowbell.routes r join rowbell.event_types t on t.id = r.type_id
     where r.subscription_id = target.id and rowbell.kind_lane(target.kind) <> 'index'
       and case when t.published_id is not null
                then not exists (select from rowbell.published p where p.name = left(t.type, -7))
                else t.id in (select d.type_id from rowbell.ended_types d where d.ended_by = pg_current_xact_id()
                              except select o.type_id from rowbell.object_types o) end
       and rowbell.route_allowed(target, t));
end $$;

-- Deletes the routes of these types that were only kept.
create or replace function rowbell.routes_drop_kept(type_names text[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  delete from rowbell.routes r using rowbell.event_types t, rowbell.subscriptions s
   where t.type = any (type_names)
     and r.type_id = t.id and s.id = r.subscription_id and rowbell.kind_lane(s.kind) <> 'index'
     and not rowbell.route_wanted(s, t);
end $$;

-- The same, because a table has this name again.
create or replace function rowbell.routes_revive(table_name text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  -- With an array as its parameter, the plan would read the types of all tables.
  delete from rowbell.routes r using rowbell.event_types t, rowbell.subscriptions s
   where t.type in (table_name || '.create', table_name || '.update', table_name || '.delete')
     and r.type_id = t.id and s.id = r.subscription_id and rowbell.kind_lane(s.kind) <> 'index'
     and not rowbell.route_wanted(s, t);
end $$;
