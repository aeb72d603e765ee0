-- The order of a plan's steps, and which of them share a transaction.
--
-- A relay matches an event with the subscriptions of that moment. If it saw a table's new name with a subscription's
-- old types, it would lose the event. If it saw a subscription beside its successor, it would double it. So these steps
-- are marked `together`. An index need not be among them, because it reads the rows that it has missed.

-- Returns the steps in the order in which they are applied. A table is removed first, to free its name.
create or replace function rowbell.plan_ordered(steps rowbell.plan_step[]) returns setof rowbell.plan_step
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  most_tables constant int := 200;   -- each takes five of the server's locks
  freed       constant text[] := array(select s.leaves from unnest(steps) s where s.leaves is not null);
  has_room    constant boolean := cardinality(freed) <= most_tables;
  hands_over  constant boolean := (
    select bool_or(s.kind is distinct from 'index') and bool_or(freed <> '{}' or s.action <> 'add')
      from unnest(steps) s where s.object in ('subscription', 'schedule') and s.action not in ('keep', 'none'));
  step        rowbell.plan_step;
begin
  for turn in 1 .. 6 loop
    foreach step in array steps loop
      continue when turn <> case
        when step.action = 'remove' and step.object = 'table' then 1
        when hands_over is not true or step.object = 'type' then 2
        when step.action = 'keep' or step.kind = 'index' then 6
        when step.object <> 'table' then 5
        when has_room and step.leaves is not null then 3
        when has_room and step.unique_name = any (freed) then 4
        else 2 end;
      step.together := turn between 3 and 5;
      if hands_over and step.leaves is not null and not has_room then
        step.effects := step.effects
                        || array['too many tables for one transaction: stop the relays until apply has ended'];
      end if;
      return next step;
    end loop;
  end loop;
end $$;
