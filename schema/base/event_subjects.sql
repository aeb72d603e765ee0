-- Finds the events that a person names, and those of one subject without reading the others.

-- INTERNAL for operator.
-- True if a person means this event by a text in lower case: its subject, its key, or a beginning of its table's name
-- and the key, as in `post 7`, `post #7`, `post id 7` or `#7` for posts/7.
create or replace function rowbell.event_is_named(event rowbell.events, words text) returns boolean
language plpgsql stable as $$
declare
  subject text := event.subject;
  key     text;
  name    text;   -- what stands before the key
begin
  if strpos(subject, '%') > 0 then
    begin
      subject := rowbell.percent_decode(subject);
    exception when data_exception then   -- an application's own subject need not be encoded
    end;
  end if;
  subject := lower(subject);
  key := substr(subject, strpos(subject, '/') + 1);
  if words in (subject, key, lower(event.subject), lower(event.key)) then
    return true;
  elsif (right(words, length(key)) = key) is not true then
    return false;
  end if;
  name := left(words, -length(key));
  return name ~ '(.[ /:=]|#)$'
     and (subject ^@ rtrim(name, ' /:=#')
          or subject ^@ regexp_replace(rtrim(name, ' /:=#'), '(^|[ _.]+)(id|no[.]?|number)$', ''));
end $$;

-- INTERNAL for operator.
-- Returns the seq of the event that has this id in lower case, no seq if that event is gone, or NULL if the text is no
-- id. The fourth group tells an event's id from a row's key that is a UUID: it holds the top bits of a counter.
create or replace function rowbell.id_seqs(words text) returns bigint[]
language plpgsql stable set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  if words collate "C" ~ '^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-8000-[0-9a-f]{12}$' then
    return array(select e.seq from rowbell.events e
                  where e.seq = rowbell.event_seq(words::uuid)
                    and rowbell.event_id(e.occurred_at, e.seq) = words::uuid);
  end if;
  return null;
end $$;

-- INTERNAL for operator.
-- True if the index events_subject can be used.
create or replace function rowbell.has_subject_index() returns boolean
language sql stable
return (select i.indisvalid from pg_index i where i.indexrelid = to_regclass('rowbell.events_subject')) is true;

-- INTERNAL for operator.
-- Returns the seqs of a subject's events, or NULL if the caller must search all events. That is so if the index
-- events_subject is missing, if the subject has more than `most` events, or if very many events are not fanned out.
-- The index has only the events that are.
create or replace function rowbell.subject_seqs(of_subject text, most int default 1000) returns bigint[]
language plpgsql stable strict set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
declare
  most_unmarked constant int := 20000;
begin
  if not rowbell.has_subject_index() then
    return null;
  end if;
  return (
    with marked as materialized (
      select e.seq, e.subject from rowbell.events e
       where left(e.subject, 100) collate "C" = left(of_subject, 100)
         and e.fanned_out_at is not null and e.subject is not null limit most + 1),
    unmarked as materialized (
      (select e.seq, e.subject from rowbell.events e
        where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null order by e.seq)
      union all
      select a.event_seq, (select e.subject from rowbell.events e where e.seq = a.event_seq)
        from rowbell.events_set_aside a
      limit most_unmarked),
    found as (select k.seq from (table marked union table unmarked) k where k.subject = of_subject)
    select array(select f.seq from found f order by f.seq)
     where (select count(*) from marked) <= most and (select count(*) from unmarked) < most_unmarked
       and (select count(*) from found) <= most);
end $$;
