-- The Redis channel, and the keys that sign the dispatchers' messages on it, the newest first.
-- Parameters:
--   @stream_id
-- Rows: channel, key id, key in hex (both NULL without a key).
-- Locks: none. Index: none needed; the tables are small.
select rowbell.stream_channel(i.id, @stream_id::int), k.id, encode(k.key, 'hex')
  from rowbell.installation i left join rowbell.stream_keys k on true order by k.id desc limit 8;
