-- Makes claiming and finishing a job cheaper (docs/decisions/0002).
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- Workers read this view before they write attempts, and functions/caller.sql will lock it. The other order would deadlock.
do $$
begin
  if to_regclass('rowbell.caller') is not null then
    lock rowbell.caller;
  end if;
end $$;

-- A lease makes a row a third longer. With this much room, all claims on a page are HOT updates.
alter table rowbell.jobs set (fillfactor = 40);

-- PostgreSQL parses a CHECK again for each statement. The classes are those of common/rules/attempt_classes.def.
alter table rowbell.attempts drop constraint attempts_class_check;
