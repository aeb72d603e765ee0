-- The source of an object type, as applications set it, and as commands and exports show it.

-- Returns the source that would declare a type as it is, or NULL if it has none. A source without `columns` has those
-- that its table included at the time, so they are named once the table includes others.
create or replace function rowbell.type_source_options(type_id int) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (select case when o.source ? 'of' or included @> fields and fields @> included
                        then rowbell.source_written(o.source)
                      else jsonb_build_object('columns', fields) || o.source end
            from rowbell.object_types o, rowbell.call_texts(o.settings, 'fields') as fields,
                 rowbell.object_default_fields(rowbell.published_named(o.source ->> 'from')) as included
           where o.type_id = type_source_options.type_id);
end $$;

-- INTERNAL for everybody. It answers only for what the caller may change.
-- Returns the source of a type. Returns NULL if it has none, or if the caller may not change the type.
create or replace function rowbell.type_source_shown(type_name text, ticket text default rowbell.caller_ticket())
returns jsonb
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller constant name := rowbell.caller_of(ticket);
begin
  return (select rowbell.type_source_options(t.id) from rowbell.event_types t
           where t.type = type_name and rowbell.may_manage(caller, t.owner));
end $$;
