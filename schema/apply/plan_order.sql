-- The order of a plan's steps, and which of them share a transaction.
--
-- A relay matches an event with the subscriptions of that moment. If it saw a table's new name with a subscription's
-- old types, it would lose the event. If it saw a subscription beside its successor, it would double it. So these steps
-- are marked `together`. An index need not be among them, because it reads the rows that it has missed.

-- Returns the steps in the order in which they are applied. A table is removed first, to free its name.
create or replace function rowbell.plan_ordered(steps jsonb) returns jsonb
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  most_tables constant int := 200;   -- each takes five of the server's locks
  freed       constant jsonb := jsonb_path_query_array(steps, '$[*].leaves');
  hands_over  constant boolean := steps @? '$[*] ? (@.object == "subscription" || @.object == "schedule")
                                                 ? (@.action != "keep" && @.action != "none")
                                                 ? (!(@.kind == "index"))'
    and (freed <> '[]' or steps @? '$[*] ? (@.object != "table" && @.object != "type")
                                         ? (@.action == "change" || @.action == "replace" || @.action == "remove")');
  has_room    constant boolean := jsonb_array_length(freed) <= most_tables;
begin
  return (
    select coalesce(jsonb_agg(s.step || case
                      when o.turn between 3 and 5 then '{"together": true}'
                      when hands_over and s.step ? 'leaves' then jsonb_build_object('effects', s.step -> 'effects'
                        || '"too many tables for one transaction: stop the relays until apply has ended"')
                      else '{}' end order by o.turn, s.place), '[]')
      from jsonb_array_elements(steps) with ordinality as s (step, place)
     cross join lateral (select case
       when s.step @> '{"action": "remove", "object": "table"}' then 1
       when not hands_over or s.step ->> 'object' = 'type' then 2
       when s.step ->> 'action' = 'keep' or s.step ->> 'kind' = 'index' then 6
       when s.step ->> 'object' <> 'table' then 5
       when has_room and s.step ? 'leaves' then 3
       when has_room and freed ? (s.step ->> 'unique_name') then 4
       else 2 end) as o (turn));
end $$;
