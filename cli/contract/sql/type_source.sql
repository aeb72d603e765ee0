-- Changes some keys of a type's source, and keeps the others. Unlike rowbell.set_type_source, it leaves the check of
-- the example to type_schema.sql, which may bring a new one.
-- Parameters:
--   @type
--   @changes  a JSON null removes a key; for `from` and `of`, it removes all stored ones. Each of these two replaces
--             the other.
--   @allows_deletes
-- One row: what type_source_end.sql needs.
-- Locks: those of rowbell.set_type_source. Index: event_types_type_key.
select begun, rowbell.compute_install(rowbell.set_type_source_as(@type, wanted.source))
  from (select jsonb_object_agg(o.key, o.value)
          from rowbell.type_source_shown(@type) as stored cross join jsonb_each(stored) o
         where case when @changes::jsonb ->> 'of' is not null then o.key in ('operations', 'condition', 'becomes')
                    when @changes::jsonb ->> 'from' is not null then o.key <> 'of'
                    else not (@changes::jsonb ? 'from' or @changes::jsonb ? 'of' and stored ? 'of') end)
       as kept (source),
       lateral (select jsonb_object_agg(o.key, o.value)
                  from jsonb_each(coalesce(kept.source, '{}') || @changes::jsonb) o
                 where o.value <> 'null') as wanted (source),
       rowbell.command_begin('type', @type, wanted.source) as begun,
       pg_catalog.set_config('rowbell.allows_deletes', @allows_deletes, true);
