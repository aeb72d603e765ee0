-- The work for which a dispatcher may have to open a session. Fails if the database belongs to another environment.
-- Parameters:
--   @kinds
--   @housekeeps  whether it would become the housekeeper
--   @environment
-- Rows: 1: bit mask of the kinds that have a subscription; whether it should try to become the housekeeper; the
-- database's time, in microseconds since 1970.
-- Locks: advisory (LOCK_HOUSEKEEPER, 0), only tried, transaction. Index: subscriptions_kind.
select (select coalesce(bit_or(1 << (k.place::int - 1)), 0)
          from unnest(@kinds::text[]) with ordinality as k (kind, place)
         where k.kind = (select s.kind from rowbell.subscriptions s   -- the range and the order force the index
                          where s.kind || '' >= k.kind order by s.kind || '' limit 1)),
       case when @housekeeps::boolean then pg_try_advisory_xact_lock(:LOCK_HOUSEKEEPER, 0) else false end,
       (extract(epoch from clock_timestamp()) * 1000000)::bigint
  from rowbell.environment_check(@environment::text, null);
