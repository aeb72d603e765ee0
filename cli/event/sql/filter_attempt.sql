-- A condition: the attempt a matches the filter f, apart from its event and the search text.
(f.subscription_id is null or a.subscription_id = f.subscription_id)
and (f.seqs is null
     or a.event_seq = any (f.seqs)
        and a.stored_seq = any (f.seqs || array(select s - s % :ATTEMPT_BLOCK from unnest(@seqs::bigint[]) s)))
and (f.classes is null or a.class = any (f.classes))
and (f.code is null or rowbell.attempt_code(a.code, a.class, a.status) = f.code)
and (f.since is null or a.started_at >= f.since)
and (f.until is null or a.started_at < f.until)
