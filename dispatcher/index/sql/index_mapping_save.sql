-- Saves what is wrong with the mapping of a table's index, for doctor.
-- A table without a walk gets one that covers no event.
-- Parameters: $1 int subscription, $2 text name, $3 text warning (NULL: none). Rows: none.
-- Locks: the index_walks row, if the warning changes. Index: index_walks_pkey.
insert into rowbell.index_walks as w (subscription_id, name, phase, mark, mark_xact, warning)
select $1::int, $2::text, 'done', 0, '0', $3::text
 where $3::text is distinct from (select o.warning from rowbell.index_walks o
                                   where o.subscription_id = $1::int and o.name = $2::text)
on conflict on constraint index_walks_pkey do update set warning = excluded.warning;
