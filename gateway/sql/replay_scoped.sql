-- Like replay.sql, for a client limited to @scopes. Each scope is read separately, so the cost does not
-- depend on other tenants' traffic.
-- Parameters:
--   @stream_id
--   @position    the client's
--   @head        the gateway's
--   @row_limit
--   @tables      their names, or NULL for all
--   @scan_limit  in total
--   @scopes      with `*`, which all clients receive, like marks
--   @unscoped    whether rows without a scope count
-- Rows: at least one; without entries its columns are NULL. Locks: none.
-- Index: stream_log_scope, at most @row_limit rows, or @scan_limit + 1 with table names, and those that are newer than
-- the head.
-- The row comparison and `- 0` leave no range for another index, which would read the entries of all scopes.
with bounds as materialized (
\ir replay_bounds.sql
),
looked_at as materialized (
  select one.*
    from (select entry.*
            from unnest(@scopes::text[]) as wanted (scope)
           cross join lateral (
             select position, prev, scope, name, key, op
               from rowbell.stream_log
              where stream_id = @stream_id::int
                and (scope, position) > (wanted.scope, @position::bigint) and scope <= wanted.scope
                and position - 0 <= @head::bigint
              order by scope, position
              limit case when @tables::text[] is null then @row_limit::bigint else @scan_limit::bigint + 1 end) entry
          union all
          (select position, prev, scope, name, key, op
             from rowbell.stream_log
            where @unscoped::boolean and stream_id = @stream_id::int and scope is null and position > @position::bigint
              and position <= @head::bigint
            order by scope, position
            limit case when @tables::text[] is null then @row_limit::bigint else @scan_limit::bigint + 1 end)) one
   where (select holds from bounds)
   limit case when @tables::text[] is null then @row_limit::bigint else @scan_limit::bigint + 1 end
)
select bounds.holds, bounds.oldest, bounds.newest,
       @tables::text[] is not null and (select count(*) from looked_at) > @scan_limit::bigint as over_budget,
       bounds.holds_head, not pg_is_in_recovery() as primary,
       entry.position, entry.prev, entry.scope, entry.name, entry.key, entry.op
  from bounds
  left join lateral (
    select *
      from looked_at
     where @tables::text[] is null or name = any (@tables::text[]) or op = 'damaged'
     order by position
     limit @row_limit::bigint) entry on true
 order by entry.position;
