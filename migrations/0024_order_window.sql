-- Lets ordered claims pass open writers and waiting jobs (functions/ordering.sql).
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- Workers read this view before they write subscription_state, and functions/caller.sql will lock it. The other order would deadlock.
do $$
begin
  if to_regclass('rowbell.caller') is not null then
    lock rowbell.caller;
  end if;
end $$;

alter table rowbell.subscription_state
  add column order_top     bigint   not null default 0,      -- no job below this seq is ready or running,
  add column order_parked  bigint[] not null default '{}',   -- while these seqs (ascending) wait or are set aside,
  add column order_writers xid8[]   not null default '{}',   -- and these transactions are running.
  add column order_floors  bigint[] not null default '{}';   -- The lowest seq that each writer may have taken.
