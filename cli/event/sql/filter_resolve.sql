-- Looks up the names in a command's filters, once for all of its steps. Warns about type patterns that match nothing.
-- Parameters:
--   @subscription   or NULL
--   @events         seqs and UUIDs, or NULL
--   @type_patterns  or NULL
--   @scope          or NULL
--   @since          or NULL
--   @until          or NULL
--   @hide_own       whether to hide Rowbell's own events
--   @subject        if its seqs are wanted, or NULL
--   @search         or NULL
-- One row: @subscription_id to @highest_seq of filter.sql, and its @search. A search for an id becomes seqs.
-- Locks: none. Indexes: events_pkey, events_subject.
select (select s.id from rowbell.subscriptions s where s.name = @subscription::text) as subscription_id,
       case when @events::text[] is not null then array(
         select distinct n.seq from unnest(@events) as v cross join lateral (
           select case when v ~ '^[0-9]+$' then v::bigint
                       else (select e.seq from rowbell.events e
                              where e.seq = rowbell.event_seq(v::uuid)
                                and rowbell.event_id(e.occurred_at, e.seq) = v::uuid) end) as n (seq)
          where searched is null or n.seq = any (searched))
            when searched is not null then searched
            when right(@subject::text, 1) <> '*' then rowbell.subject_seqs(@subject) end as seqs,
       case when @type_patterns::text[] is not null then array(
         select t.id from rowbell.event_types t
          where exists (select from unnest(@type_patterns) as p where rowbell.type_matches(p, t.type))) end as type_ids,
       array(select t.id from rowbell.event_types t
              where @hide_own::boolean and starts_with(t.type, 'rowbell.')) as hidden_type_ids,
       coalesce(rowbell.scope_of(@scope::text), @scope) as scope,
       -- Times rise with seq only roughly, so the range has a margin. seq_before is up to 200 too low.
       case when @since::timestamptz is not null
            then rowbell.seq_before(@since - interval '1 minute') end as lowest_seq,
       case when @until::timestamptz is not null
            then rowbell.seq_before(@until + interval '1 minute') + 200 end as highest_seq,
       case when searched is null then @search::text end as search
  from rowbell.warn_unknown_types(@type_patterns, null), rowbell.id_seqs(lower(rowbell.trimmed(@search))) as searched;
