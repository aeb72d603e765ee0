-- Finds a person by a text, such as their address. The server may log the parameters of any statement, also of a nested
-- one. So the text is never one: each transaction gets it through libpq's fast path, and keeps it in a setting. Only
-- PL/pgSQL passes it on, and its callers force generic plans, which show no variable.

-- Keeps the texts for this transaction, and returns their number. No error quotes them. `given` has these members
-- (cli/event/erase_alphabet.c):
--   lines               the texts, one in each line
--   letters, marks      these classes of characters, as ranges of a regular expression
--   unspaced            the same for the letters of scripts that do not part their words
--   fold_from, fold_to  the arguments of translate() that fold the texts' letters outside ASCII
create or replace function rowbell.erasure_hold(given json) returns int
language plpgsql set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
declare
  lines constant text[] := string_to_array(given ->> 'lines', chr(10));
  texts text[] := '{}'::text[];
  words text collate "C";
begin
  perform set_config('rowbell.erasing_letters', given ->> 'letters', true),
          set_config('rowbell.erasing_unspaced', given ->> 'unspaced', true),
          set_config('rowbell.erasing_marks', given ->> 'marks', true),
          set_config('rowbell.erasing_from', given ->> 'fold_from', true),
          set_config('rowbell.erasing_to', given ->> 'fold_to', true);
  for nth in 1 .. cardinality(lines) loop
    continue when lines[nth] = '';
    words := rowbell.text_folded(lines[nth]);
    if octet_length(lines[nth]) > 200
       or replace(words, '_', '') !~ format('[%s%s]', given ->> 'letters', given ->> 'unspaced') then
      raise exception 'rowbell.erase_events: the text in line % must have a letter or a digit, and at most 200 bytes',
        nth using errcode = 'invalid_parameter_value';
    end if;
    texts := texts || words;
  end loop;
  if cardinality(texts) not between 1 and 20 then
    raise exception 'rowbell.erase_events: give 1 to 20 texts, one in each line'
      using errcode = 'invalid_parameter_value';
  elsif not rowbell.texts_suffice(texts) then
    raise exception 'rowbell.erase_events: this text is too short to tell one person from another'
      using errcode = 'invalid_parameter_value', hint = 'Give a whole address or a full name, or add a second text.';
  end if;
  words := set_config('rowbell.erasing', array_to_string(texts, chr(10)), true);
  return cardinality(texts);
end $$;

-- Returns the held texts, folded.
create or replace function rowbell.erased_texts() returns text[]
language sql stable
return string_to_array(coalesce(current_setting('rowbell.erasing', true), ''), chr(10));

-- True if these texts tell of one person. A short one, such as Ann, needs another beside it.
create or replace function rowbell.texts_suffice(texts text[]) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  letters constant text := current_setting('rowbell.erasing_letters') || current_setting('rowbell.erasing_marks');
  bare    constant text collate "C" := regexp_replace(texts[1] collate "C", '^[[:punct:]]+|[[:punct:]]+$', '', 'g');
begin
  return array_remove(texts, texts[1]) <> '{}' or octet_length(bare) > 4 and bare !~ format('^[%s]{1,4}$', letters);
end $$;

-- Returns all the objects, arrays and scalars in something stored, also those of a string that is JSON itself.
create or replace function rowbell.stored_parts(stored jsonb) returns setof jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  part   jsonb;
  nested jsonb;
begin
  -- A loop over the query would open a cursor, whose parameters auto_explain prints.
  foreach part in array array(select jsonb_path_query(stored, 'strict $.**')) loop
    nested := case when jsonb_typeof(part) = 'string' and part #>> '{}' ~ '^\s*[[{]\s*["[{]'
                   then rowbell.json_or_null(part #>> '{}') end;
    if nested is null then
      return next part;
    else
      return query select rowbell.stored_parts(nested);
    end if;
  end loop;
end $$;

-- True if some values of an object make up a name, as its first and its last name do. Each is used only once.
create or replace function rowbell.object_spells(object jsonb, name text) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  words constant text := replace(rowbell.text_parted(name) || ' ', ', ', ' ');
  -- A house has a number, but two numbers alone are no name.
  kinds constant text[] := case when words ~ '[^0-9 ]' then '{string,number}'::text[] else '{string}' end;
begin
  return strpos(rtrim(words), ' ') > 0 and exists (
    with recursive spelled (rest, unused) as (
      select words, array(select piece from jsonb_each(object) m
                           cross join concat(rowbell.text_parted(rowbell.text_folded(m.value #>> '{}')), ' ') as piece
                           where jsonb_typeof(m.value) = any (kinds) and strpos(words, piece) > 0)
      union
      select substr(s.rest, length(piece) + 1), s.unused[:place - 1] || s.unused[place + 1:]
        from spelled s cross join unnest(s.unused) as piece cross join array_position(s.unused, piece) as place
       where s.rest ^@ piece)
    select from spelled s where s.rest = '');
end $$;

-- True if the values in something stored have this folded text. The names of its members do not count.
create or replace function rowbell.values_have_text(stored jsonb, words text) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  pattern constant text := rowbell.words_pattern(words, loosely => false);
begin
  return exists (
    select from rowbell.stored_parts(stored) as part
     where case when jsonb_typeof(part) in ('string', 'number')
                  then rowbell.text_folded(part #>> '{}') collate "C" ~ pattern
                when jsonb_typeof(part) = 'object' then rowbell.object_spells(part, words) end);
end $$;

-- Returns the numbers of the held texts that something stored has, or NULL if they do not suffice to select it.
-- loosely: also counts the names of members, and longer names and addresses (words_pattern).
create or replace function rowbell.erased_texts_in(stored jsonb, loosely boolean default false) returns int[]
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  texts   constant text[] := rowbell.erased_texts();
  printed constant text := rowbell.text_folded(stored::text);
  word    text;
  numbers int[];
  present text[];
begin
  <<each_text>>
  for nth in 1 .. cardinality(texts) loop
    -- Most events lack a word even in print, which is much faster to find out.
    if rowbell.long_number(texts[nth]) is null then
      foreach word in array string_to_array(translate(rowbell.text_parted(texts[nth]), ',''', '  '), ' ') loop
        continue each_text when strpos(printed, word) = 0;
      end loop;
    elsif strpos(translate(printed, ' +()./-', ''), rowbell.long_number(texts[nth])) = 0 then
      continue;
    end if;
    if loosely and printed collate "C" ~ rowbell.words_pattern(texts[nth], loosely)
       or rowbell.values_have_text(stored, texts[nth]) then
      numbers := numbers || nth;
      present := present || texts[nth];
    end if;
  end loop;
  return case when numbers is null then null when rowbell.texts_suffice(present) then numbers end;
end $$;

-- True if the held texts select something stored.
create or replace function rowbell.has_erased_text(stored jsonb) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.erased_texts_in(stored) is not null;
end $$;

-- Returns what is searched of an event, with each side of a row as an object. Its subject stays after an erasure, but
-- tells whose the values are. Of an object event, it takes the cut members, and the document without its lists
-- of names (values/event_documents.sql).
create or replace function rowbell.event_contents(event rowbell.events) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return jsonb_build_array(
    event.subject, event.last_error, case when rowbell.event_kind(event) = 'domain' then event.data end, array(
      select jsonb_build_array(coalesce(rowbell.json_or_null(v.context), to_jsonb(v.context)), case
               when v.columns is null then jsonb_build_array(v.new[1] - '{changed,omitted}'::text[], v.new[4])
               else (select jsonb_build_array(jsonb_object_agg(c.name, c.old), jsonb_object_agg(c.name, c.new))
                       from unnest(rowbell.values_names(v), rowbell.values_old(v.old, v.new, v.unchanged), v.new)
                            as c (name, old, new)) end)
        from rowbell.event_values v where v.event_seq = event.seq));
end $$;

-- Returns what tells the held texts from those of another erasure, or NULL for an erasure without a text.
create or replace function rowbell.erased_text_digest(erasure rowbell.erasure, salt timestamptz) returns bytea
language sql stable
return case when (erasure).has_text
            then sha256(timestamptz_send(salt) || convert_to(current_setting('rowbell.erasing'), 'UTF8')) end;
