-- The rule for mistakes: what a subscription or an object type asks for, and cannot get.
--
-- A change is refused if it makes a mistake. One that was there before is not refused, because an upgrade or a
-- migration may have made it, and must not stop a deploy. Doctor reports it. So each check compares two lists:
--
--   subscribe/subscription_mistakes.sql  a subscription, before and after its change
--   builders/object_mistakes.sql          a type and its readers, before and after a change of its source or its tables
--   apply/plan_mistakes.sql              all entries of a document, before and after all its steps
--   apply/commands.sql                   the same for the entries that depend on the one of a command

-- Returns the mistakes that were not known before a change.
create or replace function rowbell.mistakes_new(present text[], known text[]) returns setof text
language sql immutable
begin atomic
  select mistake from unnest(present) as mistake where (mistake = any (known)) is not true;
end;

-- Raises an error for the first of these.
create or replace function rowbell.mistakes_refuse(called text, present text[], known text[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.refuse(called, mistake) from rowbell.mistakes_new(present, known) as mistake;
end $$;

-- Refuses a new mistake in something that reads what the caller has changed, if that `is_own`. Another role's reader
-- must not block the owner of a table or a type, so it gets a warning.
create or replace function rowbell.mistake_tell(called text, mistake text, is_own boolean) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if is_own then
    perform rowbell.mistakes_refuse(called, array[mistake], known => null);
  else
    raise warning '%: %', called, mistake;
  end if;
end $$;

-- True during a plan or an apply. A later step may then mend what one step breaks in another entry.
create or replace function rowbell.is_applying() returns boolean
language sql stable
return coalesce(current_setting('rowbell.applying', true), '') in ('document', 'step');
