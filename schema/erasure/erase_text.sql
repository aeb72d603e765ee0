-- Finds a person by a text, such as their address. The server may log the parameters of any statement, also of a nested
-- one. So the text is never one: each transaction gets it through libpq's fast path, and keeps it in a setting.

-- Returns a regular expression for one character: as it is, escaped for JSON at any depth, or percent-encoded.
create or replace function rowbell.spellings_pattern(letter text) returns text
language plpgsql stable strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  code constant int := ascii(letter);
begin
  if letter collate "C" ~ '[0-9A-Za-z]' then
    return letter;
  end if;
  return concat_ws('|',
    case when code > 127 then letter when letter in ('"', '/', '\') then '\\*\' || letter else '\' || letter end,
    case code when 9 then '\\+t' when 10 then '\\+n' when 13 then '\\+r' end,
    case when code < 65536 then '\\+u' || lpad(to_hex(code), 4, '0')
         else '\\+u' || to_hex(55232 + code / 1024) || '\\+u' || to_hex(56320 + code % 1024) end,
    regexp_replace(encode(convert_to(letter, 'UTF8'), 'hex'), '..', '%\&', 'g'));
end $$;

-- Returns a regular expression for a text as whole words. An address also goes on behind a dot, a hyphen or a plus:
-- ann@x is neither jo.ann@x nor ann@x.org. Scripts that put no space between words have no word characters here.
create or replace function rowbell.words_pattern(words text) returns text
language plpgsql stable strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  word    constant text := '0-9A-Za-z_\u00c0-\u0dff\u1e00-\u1fff';
  joints  constant text := case when strpos(words, '@') > 0 then '.+-' else '' end;
  gap     constant text := '\\[bfnrt]|\\u00[0-9ab].|\\u[2-9a-f]...|%[0-7][0-9a-f]';   -- an escaped one
  pattern text := '';
  letter  text;
  form    text;
  forms   text[];
begin
  foreach letter in array string_to_array(regexp_replace(words, '[\s\u00a0]+', ' ', 'g'), null) loop
    forms := '{}';
    foreach form in array case when letter = ' ' then array[' ', '+', chr(9), chr(10), chr(13), chr(160)]
                               when letter in ('''', chr(8217)) then array['''', chr(8217)]
                               when ascii(letter) > 127 then array[lower(letter), upper(letter)]
                               else array[letter] end loop
      forms := forms || rowbell.spellings_pattern(form);
    end loop;
    pattern := concat(pattern, '(?:', array_to_string(forms, '|'), case letter when ' ' then ')+' else ')' end);
  end loop;
  return concat(
    case when left(words, 1) ~ concat('[', word, ']') then
      concat('(?:^|[^', word, joints, ']|', gap, '|(?:^|[^' || word || '])[' || nullif(joints, '') || ']', ')') end,
    pattern,
    case when right(words, 1) ~ concat('[', word, ']') then
      concat('(?!', '[' || nullif(joints, '') || ']?', '(?:[', word, ']|\\+u(?:00[c-f]|0[1-9a-d])))') end);
end $$;

-- Keeps the texts for this transaction, one in each line, and returns their number. No error quotes them.
-- An empty comment of the regular expression parts them.
create or replace function rowbell.erasure_hold(lines text) returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  texts    constant text[] := string_to_array(lines, chr(10));
  patterns text[] := '{}'::text[];
begin
  for nth in 1 .. cardinality(texts) loop
    continue when texts[nth] = '';
    if octet_length(texts[nth]) not between 5 and 200 then
      raise exception 'rowbell.erase_events: the text in line % must have 5 to 200 bytes', nth
        using errcode = 'invalid_parameter_value', hint = 'Give a whole address or a full name.';
    end if;
    patterns := patterns || rowbell.words_pattern(texts[nth]);
  end loop;
  if cardinality(patterns) not between 1 and 20 then
    raise exception 'rowbell.erase_events: give 1 to 20 texts, one in each line'
      using errcode = 'invalid_parameter_value';
  end if;
  lines := set_config('rowbell.erasing', array_to_string(patterns, '|(?#)'), true);
  return cardinality(patterns);
end $$;

-- Returns the patterns of the held texts.
create or replace function rowbell.erased_patterns() returns text[]
language sql stable
return string_to_array(current_setting('rowbell.erasing', true), '|(?#)');

-- True if something stored has one of the held texts, or the nth. The planner inlines it.
create or replace function rowbell.has_erased_text(stored text, nth int default null) returns boolean
language sql stable
return stored collate "C" ~* case when nth is null then nullif(current_setting('rowbell.erasing', true), '')
                                  else (rowbell.erased_patterns())[nth] end;

-- The same for an event, without its answers. Its subject stays, but tells whose the values are.
create or replace function rowbell.event_has_erased_text(event rowbell.events, nth int default null) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return rowbell.has_erased_text(concat_ws(', ', event.subject, event.last_error,
                                           case when rowbell.event_kind(event) = 'domain' then event.data end), nth)
      or exists (select from rowbell.event_values v
                  where v.event_seq = event.seq and rowbell.has_erased_text(
                          concat_ws(', ', array_to_string(v.old || v.new, ', '), v.context), nth));
end $$;

-- Returns what tells the held texts from those of another erasure, or NULL for an erasure without a text.
create or replace function rowbell.erased_text_digest(erasure rowbell.erasure, salt timestamptz) returns bytea
language sql stable
return case when (erasure).has_text
            then sha256(timestamptz_send(salt) || convert_to(current_setting('rowbell.erasing'), 'UTF8')) end;
