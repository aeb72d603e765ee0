-- An object above its limit is sent without its largest members. Its event keeps them as the builder has read them
-- (event_documents.sql), so a failed job can get them after the limit was raised. No table is read for that.

-- Returns an object without as many of its largest members as it must lose to have at most so many bytes.
create or replace function rowbell.object_cut(object jsonb, most int) returns jsonb
language sql stable
return object - array(
  select s.key from (select m.key, sum(bytes) over (order by bytes, m.key) as total
                       from jsonb_each(object) m, octet_length(jsonb_build_object(m.key, m.value)::text) as bytes) s
   where s.total > most);

-- Returns a document with those of its `cut` members that fit, or NULL if none does.
create or replace function rowbell.document_restored(document jsonb, cut jsonb, most int) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  object  constant jsonb := rowbell.object_cut(document -> 'object' || cut, most);
  omitted constant jsonb := (document -> 'omitted') - array(select jsonb_object_keys(object));
begin
  return case when omitted <> document -> 'omitted' then
    document - 'omitted' || jsonb_build_object('object', object)
    || case when omitted = '[]' then '{}' else jsonb_build_object('omitted', omitted) end end;
end $$;

-- Gives a subscription's jobs the cut members that fit today's limit, as values of its own. An erased event has none
-- left.
create or replace function rowbell.documents_restore(subscription int, seqs bigint[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  event rowbell.events;
begin
  for event in
      select e.* from unnest(seqs) as job cross join lateral (
        select * from rowbell.events x
         where x.seq = job and rowbell.may_have_document(x)
           and (select v.new[4] is not null from rowbell.event_values v
                 where v.event_seq = job and v.subscription_id = 0 and v.columns is null)
           for share) e loop   -- an erasure begins with this row, so it either precedes the copy or sees it
    insert into rowbell.event_values (event_seq, subscription_id, new, context, traceparent)
      select v.event_seq, subscription, array[document, v.new[2], v.new[3]], v.context, v.traceparent
        from rowbell.event_values v cross join rowbell.installation i
       cross join rowbell.document_restored(v.new[1], v.new[4], i.event_bytes) as document
       where v.event_seq = event.seq and v.subscription_id = 0 and document is not null
      on conflict (event_seq, subscription_id) do update set new = excluded.new;
  end loop;
end $$;
