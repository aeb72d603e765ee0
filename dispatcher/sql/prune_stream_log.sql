-- One step of deleting expired entries of the stream log. It also renews the forecast of the table's size.
-- Parameters: $1 bigint retention in milliseconds. Rows: 1: the number of deleted rows.
select rowbell.prune_stream_log($1::bigint) from rowbell.sample_growth('stream_log', $1::bigint);
