-- The entries after @position up to @head, and whether the log still covers that range, from one snapshot. For
-- clients that may see every scope; see also replay_scoped.sql. Marks (op damaged) go to all clients.
-- Parameters:
--   @stream_id
--   @position    the client's
--   @head        the gateway's
--   @row_limit
--   @tables      their names, or NULL for all
--   @scan_limit
--   @unscoped    whether rows without a scope count
-- Rows: at least one; without entries its columns are NULL. Locks: none.
-- Index: stream_log_pkey, at most @row_limit rows, or @scan_limit + @row_limit when filtering.
with bounds as (
\ir replay_bounds.sql
)
select bounds.holds, bounds.oldest, bounds.newest,
       -- Only a filtered search in a long range can scan more rows than it returns.
       (@tables::text[] is not null or not @unscoped::boolean) and bounds.holds and exists (
         select from rowbell.stream_log
          where stream_id = @stream_id::int and position > @position::bigint and position <= @head::bigint
          order by position offset @scan_limit::bigint limit 1) as over_budget,
       bounds.holds_head, not pg_is_in_recovery() as primary,
       entry.position, entry.prev, entry.scope, entry.name, entry.key, entry.op
  from bounds
  left join lateral (
    select looked_at.*
      from (select position, prev, scope, name, key, op
              from rowbell.stream_log
             where stream_id = @stream_id::int and position > @position::bigint and position <= @head::bigint
               and bounds.holds
             order by position
             limit @scan_limit::bigint) looked_at
     where (@tables::text[] is null or looked_at.name = any (@tables::text[]) or looked_at.op = 'damaged')
       and (@unscoped::boolean or looked_at.scope is not null)
     limit @row_limit::int) entry on true
 order by entry.position;
