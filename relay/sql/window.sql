-- A part of a statement: the condition for events `e` that wait for their first pass, without those that
-- the window skips.
-- @window is the window (relay/low_water.h) as JSON: {"highest": seq, "floors": {transaction id: seq, ...}}.
-- The scan starts above the lowest floor of the transactions that have ended. Transaction 1 always has, and holds the
-- top. If there is no other, "floor": seq replaces "floors".
   where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
     and e.seq > coalesce((@window::json ->> 'floor')::bigint, rowbell.window_floor(@window::json -> 'floors'))
     and e.seq <= (@window::json ->> 'highest')::bigint
