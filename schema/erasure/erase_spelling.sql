-- Brings a held text and a stored string into one spelling, so that they can be compared (erase_text.sql).

-- Returns the character that an escape of JSON, a URL or HTML stands for, or the escape if it is not valid.
create or replace function rowbell.escape_decoded(escaped text) returns text
language plpgsql immutable strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  entities constant jsonb :=
    '{"amp": "&", "lt": "<", "gt": ">", "quot": "\"", "apos": "''", "rsquo": "''", "nbsp": " "}'::jsonb;
begin
  return case when escaped ^@ '%' then convert_from(decode(replace(escaped, '%', ''), 'hex'), 'UTF8')
              when escaped ^@ '\' then concat('"', regexp_replace(escaped, '\\+', '\\', 'g'), '"')::jsonb #>> '{}'
              when escaped ~ '^&#[xX]' then chr(('x' || lpad(btrim(escaped, '&#xX;'), 8, '0'))::bit(32)::int)
              when escaped ^@ '&#' then chr(btrim(escaped, '&#;')::int)
              else entities ->> btrim(escaped, '&;') end;
exception when data_exception or program_limit_exceeded then
  return escaped;
end $$;

-- Decodes the escapes in a string, also those that were escaped again. \n and its like stay, because they are as
-- likely in a path such as C:\nancy.
create or replace function rowbell.text_decoded(string text) returns text
language plpgsql immutable strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  most_layers constant int := 3;
  escapes     constant text collate "C" :=
    '%0[9aAdD]|%[2-7][[:xdigit:]]|%[c-dC-D].%[89abAB].|%[eE].(?:%[89abAB].){2}|%[fF].(?:%[89abAB].){3}'
    '|\\+(?:["/]|u[[:xdigit:]]{4}|u[dD][89abAB]..\\+u[dD][c-fC-F]..)'
    '|&(?:#[0-9]{1,7}|#[xX][[:xdigit:]]{1,6}|amp|lt|gt|quot|apos|rsquo|nbsp);';
  decoded     text collate "C" := string;
begin
  for layer in 1 .. most_layers loop
    exit when decoded !~ escapes;
    decoded := (select string_agg(concat(p.plain, rowbell.escape_decoded(p.escaped[1])), '' order by p.nth)
                  from rows from (regexp_split_to_table(decoded, escapes), regexp_matches(decoded, escapes, 'g'))
                       with ordinality as p (plain, escaped, nth));
  end loop;
  return regexp_replace(decoded, '\\\\+', '\\', 'g');
end $$;

-- Returns a string decoded, in one case and one normal form, and with single spaces. Outside ASCII, it folds only the
-- letters of the held texts. Two foldings change the length: the sharp s, and the Turkish capital I with its dot.
-- Greek capitals are written without their accent.
create or replace function rowbell.text_folded(string text) returns text
language plpgsql stable strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  folded text collate "C" := rowbell.text_decoded(string);
begin
  if octet_length(folded) > length(folded) then
    folded := translate(lower(normalize(folded, nfd)),
                        current_setting('rowbell.erasing_from'), current_setting('rowbell.erasing_to'));
    folded := regexp_replace(folded, '([\u03b1-\u03c9])\u0301', '\1', 'g');
    folded := normalize(replace(regexp_replace(folded, '[\u00df\u1e9e]', 'ss', 'g'), U&'i\0307', 'i'), nfc);
  end if;
  return btrim(regexp_replace(lower(folded), '\s\s+|[\t-\r]', ' ', 'g'));
end $$;

-- Returns a folded text with a space after each letter of a script that needs none between its words.
create or replace function rowbell.text_parted(words text) returns text
language plpgsql stable strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
begin
  if octet_length(words) = length(words) then
    return words;
  end if;
  return rtrim(regexp_replace(words collate "C", format(
    '([%s][%s]*) ?', current_setting('rowbell.erasing_unspaced'), current_setting('rowbell.erasing_marks')),
    '\1 ', 'g'));
end $$;

-- Returns the digits of a text that is a long number, as of a phone, or NULL. People part these in many ways.
create or replace function rowbell.long_number(words text) returns text
language plpgsql immutable strict set search_path = pg_catalog, pg_temp as $$
begin
  return substring(translate(words, ' +()./-', '') collate "C", '^[0-9]{9,}$');
end $$;

-- Returns a regular expression for a folded text, whatever is before and after it.
create or replace function rowbell.literal_pattern(words text) returns text
language plpgsql stable strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  space constant text := '(?:[ +]|\\[nrt])';
begin
  if rowbell.long_number(words) is not null then
    return array_to_string(string_to_array(rowbell.long_number(words), null), '[ +()./-]{0,3}');
  end if;
  words := replace(regexp_replace(words collate "C", '[[:punct:]]', '\\\&', 'g'), '\''', '\\?''+');
  words := regexp_replace(words collate "C", format(
    '([%1$s][%2$s]*) ?(?=[%1$s])', current_setting('rowbell.erasing_unspaced'),
    current_setting('rowbell.erasing_marks')), '\1' || chr(10), 'g');
  return replace(replace(words, ' ', space || '+'), chr(10), space || '*');
end $$;

-- Returns a regular expression for a folded text as whole words. A mark, such as an accent, belongs to the character
-- before it. Unless `loosely`, a text also goes on behind a joint, and is no name of a member:
--   an address  ann@x is neither jo.ann@x nor ann@x.org
--   a name      Ann Lee is neither Jo-Ann Lee nor Ann Lee-Roth
--   a number    10115 is not 52.10115
--   one or two letters of a script without spaces are part of many words, so any letter beside them counts
-- The apostrophe is a joint, as in o'neil@x, unless a second one closes it.
create or replace function rowbell.words_pattern(words text, loosely boolean) returns text
language plpgsql stable strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  marks    constant text := current_setting('rowbell.erasing_marks');
  unspaced constant text := current_setting('rowbell.erasing_unspaced');
  literal  constant text := rowbell.literal_pattern(words);
  folded   constant text collate "C" := coalesce(rowbell.long_number(words), words);
  kind     constant text := case
    when loosely then null when strpos(folded, '@') > 0 then 'address'
    when folded ~ format('^(?:[%s][%s]* ?){1,2}$', unspaced, marks) then 'unspaced'
    when strpos(folded, ' ') > 0 then 'name' else 'word' end;
  letters  constant text := current_setting('rowbell.erasing_letters') || case kind when 'unspaced' then unspaced
                                                                                    else '' end;
begin
  return concat(
    case when folded ~ format('^[%s]', letters) then format(case kind
      when 'address' then '(?:(?:^|[^%1$s%2$s])[%2$s]*[.+''-]|^|[^%1$s%2$s.+''-][%2$s]*|\\[bfnrt])'
      when 'name' then '(?:(?:^|[^%1$s%2$s])[%2$s]*[''-]|^|[^%1$s%2$s''-][%2$s]*|\\[bfnrt])'
      else '(?:^|[^%1$s%2$s][%2$s]*|\\[bfnrt])' end, letters, marks) end,
    case when kind = 'word' and folded ~ '^[0-9]' then '(?<![0-9][.])' end,
    literal,
    case when kind = 'word' and folded ~ '[0-9]$' then '(?![.][0-9])' end,
    case when not loosely then '(?!" ?:)' end,
    case when folded ~ format('[%s][%s]*$', letters, marks) then format(case kind
      when 'address' then '(?:$|[^%1$s%2$s.-]|[.-](?:$|[^%1$s]))'
      when 'name' then '(?:$|[^%1$s%2$s\u200c-]|[\u200c-](?:$|[^%1$s]))'
      else '(?:$|[^%1$s%2$s])' end, letters, marks) end,
    case when kind in ('address', 'name') then format('|''%s''', literal) end);
end $$;
