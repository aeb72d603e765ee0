-- The indexes of a dispatcher take turns on one session (dispatcher/index/index_turns.h). Only reading a document shows
-- what it costs, so a turn is bounded by time. The rows that are left over are postponed, but never the first.

-- INTERNAL for dispatcher.
-- Limits the transaction's work on documents to about so many milliseconds (NULL: no limit). In a short turn, it waits
-- for a lock only a second. Returns the subscription, so that the call can be an argument of the function it limits.
create or replace function rowbell.index_turn_begin(subscription int, ms int) returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  ignored constant text := concat(set_config('rowbell.index_turn', coalesce(ms || ' ms', ''), true),
                                  case when ms < 1000 then set_config('lock_timeout', '1s', true) end);
begin
  return subscription;
end $$;

-- Returns that limit, or NULL if there is none.
create or replace function rowbell.index_turn_length() returns interval
language sql stable
return nullif(current_setting('rowbell.index_turn', true), '')::interval;

-- Returns true if the statement has used up its turn.
create or replace function rowbell.index_turn_is_over() returns boolean
language sql
return (clock_timestamp() >= statement_timestamp() + rowbell.index_turn_length()) is true;

-- True if a statement with a turn has used this share of its timeout. A timeout fires only once, so a read that could
-- be slow begins only in the first half. After 57014, less than the whole means that a person has cancelled it.
create or replace function rowbell.timeout_is_used(share float8) returns boolean
language sql
return rowbell.index_turn_length() is not null and current_setting('statement_timeout') <> '0'
   and clock_timestamp() >= statement_timestamp() + current_setting('statement_timeout')::interval * share * 0.99;
