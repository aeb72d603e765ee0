-- A part of a statement: the condition for events `e` that wait for their first pass, without those that
-- the window skips.
-- @window is the window (relay/low_water.h) as JSON: {"highest": seq, "floors": {transaction id: seq, ...}}.
-- The scan starts above the lowest floor of the transactions that have ended in this statement's own snapshot.
-- Transaction 1 has always ended, and holds the top.
   where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
     and e.seq > (select min(w.floor::bigint) from json_each_text(@window::json -> 'floors') as w(xid, floor)
                   where pg_visible_in_snapshot(w.xid::xid8, (select pg_current_snapshot())))
     and e.seq <= (@window::json ->> 'highest')::bigint
