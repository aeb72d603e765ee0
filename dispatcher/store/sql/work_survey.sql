-- The work for which a dispatcher may have to open a session. Fails if the database belongs to another environment.
-- Parameters:
--   @kinds
--   @stay  see rowbell.home_visit; a dispatcher that stays would become the housekeeper
--   @environment
--   @addresses
--   @settles  see rowbell.home_visit
-- Rows: 1: bit mask of the kinds that have a subscription; whether it should try to become the housekeeper; the
-- database's time, in microseconds since 1970; the columns of rowbell.home_visit.
-- Locks: advisory (LOCK_HOUSEKEEPER, 0), only tried, transaction. Index: subscriptions_kind.
select (select coalesce(bit_or(1 << (k.place::int - 1)), 0)
          from unnest(@kinds::text[]) with ordinality as k (kind, place)
         where k.kind = (select s.kind from rowbell.subscriptions s   -- the range and the order force the index
                          where s.kind || '' >= k.kind order by s.kind || '' limit 1)),
       case when @stay::text in ('resident', 'marking') then pg_try_advisory_xact_lock(:LOCK_HOUSEKEEPER, 0)
            else false end,
       (extract(epoch from clock_timestamp()) * 1000000)::bigint, v.copy_error, v.is_marked
  from rowbell.home_visit(@environment::text, @addresses::text[], @stay::text, @settles::boolean) v;
