-- Saves what is wrong with the mapping of a table's index, for doctor.
-- A table without a walk gets one that covers no event.
-- Parameters:
--   @subscription_id
--   @table_name
--   @warning          NULL if there is none
-- Rows: none. Locks: the index_walks row, if the warning changes. Index: index_walks_pkey.
insert into rowbell.index_walks as w (subscription_id, name, phase, mark, mark_xact, warning)
select @subscription_id::int, @table_name::text, 'done', 0, '0', @warning::text
 where @warning::text is distinct from (select o.warning from rowbell.index_walks o
                                   where o.subscription_id = @subscription_id::int and o.name = @table_name::text)
on conflict on constraint index_walks_pkey do update set warning = excluded.warning;
