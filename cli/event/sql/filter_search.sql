-- A condition: the search of the filter f names the event e, as in the portal, or is a part of its texts or of those of
-- the attempt a. e.event is the whole row of e. filter_resolve.sql has turned a search for an id into seqs.
(f.search is null or strpos(lower(concat_ws(' ', e.subject, e.data, a.error, a.response_head)), f.search) > 0
 or rowbell.event_is_named(e.event, rowbell.trimmed(f.search)))
