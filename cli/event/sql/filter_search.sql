-- A condition: the search of the filter f names the event e, as in the portal, or is a part of its texts or of those of
-- the attempt a, or names its trace. e.event is the whole row of e.
-- filter_resolve.sql has turned a search for an id into seqs.
(f.search is null or strpos(lower(concat_ws(' ', e.subject, e.data, a.error, a.response_head)), f.search) > 0
 or rowbell.event_is_named(e.event, rowbell.trimmed(f.search))
 or case when f.trace is not null then substr(rowbell.event_trace((e.event).seq), 4, 32) = f.trace else false end)
