-- A condition: the event e has the type, scope and subject of the filter f. If the event was pruned, e is NULL.
(f.type_ids is null or e.type_id = any (f.type_ids))
and (f.scope is null or split_part(e.scope, chr(31), 1) = f.scope)
and (f.subject is null or e.subject = f.subject
     or right(f.subject, 1) = '*' and starts_with(e.subject, left(f.subject, -1)))
