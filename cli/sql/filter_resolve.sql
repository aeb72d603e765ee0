-- Looks up the names in a command's filters, once for all of its steps. Warns about type patterns that match nothing.
-- $1 subscription, $2 text[] events (seqs and UUIDs), $3 text[] type patterns, $4 scope, $5 since, $6 until (each may
-- be NULL), $7 whether to hide Rowbell's own events.
-- One row: $3 to $9 of filter.sql. Locks: none. Index: events_pkey.
select (select s.id from rowbell.subscriptions s where s.name = $1::text) as subscription_id,
       case when $2::text[] is not null then array(
         select distinct case when v ~ '^[0-9]+$' then v::bigint
                              else (select e.seq from rowbell.events e
                                     where e.seq = rowbell.event_seq(v::uuid)
                                       and rowbell.event_id(e.occurred_at, e.seq) = v::uuid) end
           from unnest($2) as v) end as seqs,
       case when $3::text[] is not null then array(
         select t.id from rowbell.event_types t
          where exists (select from unnest($3) as p where rowbell.type_matches(p, t.type))) end as type_ids,
       array(select t.id from rowbell.event_types t
              where $7::boolean and starts_with(t.type, 'rowbell.')) as hidden_type_ids,
       coalesce(rowbell.scope_of($4::text), $4) as scope,
       -- Times rise with seq only roughly, so the range has a margin. seq_before is up to 200 too low.
       case when $5::timestamptz is not null then rowbell.seq_before($5 - interval '1 minute') end as lowest_seq,
       case when $6::timestamptz is not null then rowbell.seq_before($6 + interval '1 minute') + 200 end as highest_seq
  from rowbell.warn_unknown_types($3, null);
