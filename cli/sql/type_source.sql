-- Changes some keys of a type's source, and keeps the others.
-- Parameters:
--   @type
--   @changes  a JSON null removes a key; for `from`, it removes all stored ones
-- Locks: those of rowbell.set_type_source. Index: event_types_type_key.
select rowbell.set_type_source(@type, (select jsonb_object_agg(o.key, o.value)
                                         from jsonb_each(coalesce(kept.source, '{}') || @changes::jsonb) o
                                        where o.value <> 'null'))
  from (select case when not @changes::jsonb @> '{"from": null}' then rowbell.type_source_shown(@type) end)
       as kept (source);
