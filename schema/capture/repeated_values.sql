-- An update stores a long value that it did not change only once, in event_values.new. The value is then a `repeat`,
-- and its element of `old` is NULL. This halves the WAL of a long row, and keeps rows of 1 KB out of TOAST.
--
-- A NULL element can also be a value that was left out. No row has both kinds, and a row with repeats has an empty
-- array in `unchanged`, which no other row has. A column of its own would say that better, but adding one would stop
-- the application's writers during the upgrade. Only this file knows the rule: read `old` through rowbell.values_old.

-- Returns the size in bytes from which a value is worth comparing. Shorter repeats would only slow the readers down.
create or replace function rowbell.repeat_least_bytes() returns int
language sql immutable
return 128;

-- ---- writing

-- Returns what rowbell.column_value_before gives for a value that is left out. If a column really has this value, its
-- update only takes the slower way.
create or replace function rowbell.value_left_out() returns jsonb
language sql immutable
return '"rowbell$left out"'::jsonb;

-- Returns a column's old value as JSON, or NULL for a repeat, which is not even rendered. It is inlined, like
-- rowbell.column_value. Values that rowbell.value_of leaves out unread are not read here either.
create or replace function rowbell.column_value_unless_repeat(earlier anyelement, later anyelement) returns jsonb
language sql stable as $$
  select case when rowbell.value_way(case when false then earlier end) in ('fixed', 'numeric', 'enum') is not true
               and pg_column_size(earlier) between rowbell.repeat_least_bytes() and 131072
               and rowbell.same_bytes(earlier, later) then null
              else coalesce(rowbell.column_value(earlier), rowbell.value_left_out()) end $$;

-- The same, but not inlined. Most texts are short, and each statement pays for preparing even a branch that it skips.
create or replace function rowbell.long_text_unless_repeat(earlier anyelement, later anyelement) returns jsonb
language plpgsql stable as $$
-- @plpgsql_check_options: anyelementtype = text
begin
  return rowbell.column_value_unless_repeat(earlier, later);
end $$;

-- Does rowbell.column_value_before for a text. It is apart, because that function must parse for every type.
create or replace function rowbell.column_value_text_before(earlier anyelement, later anyelement) returns jsonb
language sql stable as $$
  select case when octet_length(earlier) >= rowbell.repeat_least_bytes()
                then rowbell.long_text_unless_repeat(coalesce(earlier, null), coalesce(later, null))
              else coalesce(to_jsonb(earlier), 'null') end $$;

-- Returns an element of `old` for an update of one row, as rowbell.column_value_unless_repeat does.
create or replace function rowbell.column_value_before(earlier anyelement, later anyelement) returns jsonb
language sql stable as $$
  select case rowbell.value_way(case when false then earlier end)
           when 'text' then rowbell.column_value_text_before(earlier, later)
           else rowbell.column_value_unless_repeat(earlier, later) end $$;

-- Returns old values that are rendered already, with NULL for each repeat. Returns NULL unless the change is an update
-- of which no value was left out. The = of jsonb would take 1.0 and 1.00 for the same.
create or replace function rowbell.values_without_repeats(old_values jsonb[], new_values jsonb[]) returns jsonb[]
language plpgsql stable strict as $$
begin
  if array_position(old_values || new_values, null) is not null then
    return null;
  end if;
  for place in 1 .. cardinality(old_values) loop
    if pg_column_size(old_values[place]) >= rowbell.repeat_least_bytes()
       and row(old_values[place])::record *= row(new_values[place])::record then
      old_values[place] := null;
    end if;
  end loop;
  return old_values;
end $$;

-- Returns event_values.unchanged for old values of which none was left out.
create or replace function rowbell.repeats_mark(old_values jsonb[]) returns text[]
language sql immutable
return case when array_position(old_values, null) is not null then '{}'::text[] end;

-- ---- reading

-- True if a row of event_values has repeats; else false or NULL.
create or replace function rowbell.values_have_repeats(unchanged text[]) returns boolean
language sql immutable
return cardinality(unchanged) = 0;

-- Reverses rowbell.values_without_repeats.
create or replace function rowbell.values_with_repeats(old_values jsonb[], new_values jsonb[]) returns jsonb[]
language plpgsql immutable as $$
declare
  place int;
begin
  foreach place in array array_positions(old_values, null) loop
    old_values[place] := new_values[place];
  end loop;
  return old_values;
end $$;

-- Returns the values before a change, from these three columns of event_values. A NULL element was left out. A slice
-- is decompressed once, not for each repeat.
create or replace function rowbell.values_old(old_values jsonb[], new_values jsonb[], unchanged text[]) returns jsonb[]
language sql immutable
return case when rowbell.values_have_repeats(unchanged) then rowbell.values_with_repeats(old_values, new_values[:])
            else old_values end;
