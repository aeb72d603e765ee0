-- The keys of one step of a verification. $1 subscription, $2 table, $3 text[] trusted roles, $4 side, $5 the key to
-- begin after, $6 text[] the keys that an engine has listed, $7 how many.
-- Rows: key, whether to compare it, the newest seq.
-- Locks: the table, against DDL. Index: the key of the table, search_pkey.
select k.key, k.compare, (select q.last_value - (not q.is_called)::int from rowbell.events_seq_seq q)
  from rowbell.verify_keys($1, $2, $3::text[], $4, $5, $6::text[], $7::int) as k;
