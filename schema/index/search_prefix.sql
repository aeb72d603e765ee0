-- Turns a text that is still being typed into a query.

-- Returns the query for a word that may end within a mail address, URL, path, version or number. PostgreSQL stores each
-- of these as one lexeme, but parses its beginning differently: ann@exa is two words. The lexeme can start at any
-- punctuation, so to:ann@exa gives 'to:ann@exa':* | 'to' & 'ann@exa':* | ... Only the outer 6 places on each side are
-- tried, which bounds the query.
create or replace function rowbell.search_unfinished_query(language regconfig, word text) returns tsquery
language sql stable strict set search_path = pg_catalog, pg_temp
return (
  select coalesce(string_agg((plainto_tsquery(language, left(word, cut.place))
                              && (array_to_tsvector(ts_lexize('simple', substr(word, cut.place + 1)))::text
                                  || ':*')::tsquery)::text, ' | ' order by cut.place), '')::tsquery
    from (select place, row_number() over (order by place) as nth, count(*) over () as places
            from generate_series(0, length(word) - 1) as place
           where octet_length(word) <= 256 and word ~ '[^[:alpha:]]'
             and (place = 0 or substr(word, place, 2) ~ '[^[:alnum:]]')) cut
   where cut.nth <= 6 or cut.nth > cut.places - 6);

-- Returns the query for all words of the text, the last as a prefix unless a blank follows it. That word counts both as
-- typed and as its stem. A stop word is in no document, so it is a prefix only if it stands alone.
create or replace function rowbell.search_prefix_query(language regconfig, typed text) returns tsquery
language plpgsql stable strict set search_path = pg_catalog, pg_temp set client_min_messages = warning as $$
declare
  last     constant text := substring(typed from '[^[:space:]]*$');
  finished constant tsquery := plainto_tsquery(language, left(typed, length(typed) - length(last)));
  stem     constant tsquery := plainto_tsquery(language, rtrim(last, '.'));   -- a final .. would count as a path
  parsed   constant text := (select string_agg(distinct replace(q::text, ' & ', ':* & ') || ':*', ' | ')
                               from unnest(array[stem, plainto_tsquery('simple', last)]) as q where numnode(q) > 0);
begin
  if numnode(stem) = 0 and numnode(finished) > 0 then
    return finished;
  end if;
  return finished && (coalesce(parsed, '')::tsquery || rowbell.search_unfinished_query(language, last));
end $$;
