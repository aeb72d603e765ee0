-- A made-up event of a real type, or of rowbell.test.
-- Parameters:
--   @name
--   @type
--   @scope  as it is stored; may be NULL
-- One row: id, time, subject, data, whether the data is the whole body, a backfill's table, the row version, type.
-- Locks: none. Index: subscriptions_name_key.
select rowbell.event_id(now(), 0)::text as id,
       to_char(now() at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"') as at, e.subject, e.data, e.is_body,
       e.backfill_table, e.row_version, @type::text as type
  from rowbell.test_event(@name, @type, @scope) e;
