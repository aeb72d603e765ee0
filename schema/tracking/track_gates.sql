-- Tells by captured values that an update has changed nothing that a tracked type reads.

-- Returns the `gates` of a plan: for the id of each table whose events have all that the type reads of it, the names
-- of these values. That of a JSON column is in an array.
create or replace function rowbell.track_gates(settings jsonb, root rowbell.published) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (
    select coalesce(jsonb_object_agg((r.source).id, names), '{}')
      from rowbell.track_reads(settings, root) r cross join lateral (select array(
        select (select case when rowbell.column_is_json((r.source).relation, c) then jsonb_build_array(f)
                            else to_jsonb(f) end
                  from unnest((r.source).include) as f where rowbell.included_column(r.source, f) = c
                 order by f limit 1)
          from unnest(r.columns) as c
         -- A row with another key or scope is a delete and a create.
         where array_position(rowbell.columns_to_read(r.source, (r.source).key || (r.source).scope), c) is null))
        as g (names)
     where array_position(names, null) is null and (r.source).name <> all (rowbell.whole_tables(settings)));
end $$;

-- True if the captured values of an update prove that none of these has changed.
create or replace function rowbell.track_is_touch(seq bigint, gate jsonb) returns boolean
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
begin
  return gate = '[]' or exists (
    select from rowbell.event_values v cross join rowbell.values_old(v.old, v.new, v.unchanged) as before
     where v.event_seq = seq and v.subscription_id = 0
       and (seq <= (select p.reused_seq from rowbell.published p where p.id = v.published_id)) is not true
       and not exists (select from jsonb_array_elements(gate) as c, array_position(v.columns, c ->> 0) as place
                        -- An expression can tell 1.0 from 1.00, and NULL from JSON's null, which is captured alike.
                        where (before[place]::text = v.new[place]::text) is not true
                           or jsonb_typeof(c) = 'array' and v.new[place] = 'null'));
end $$;
