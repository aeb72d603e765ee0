-- The subscriptions that match all filters, as subscription_list.sql shows them.
-- Parameters:
--   @names      NULL means no filter, here and below
--   @customer
--   @search     a part of the name, customer, kind, types, scope or URL, in any case
--   @healths
--   @finding    a problem that doctor reports
--   @after      the last name of the page before
--   @row_limit
--   @all_customers  true for only those that have a customer
--   @all        also the builders and trackers that have no problem, which @names and @finding include too
-- Rows: by name. Locks: none.
select b.name, b.id, b.kind, h.state, b.health, h.types, h.scope, h.owner, h.url,
       b.ready as open, b.oldest_due_seconds as oldest_seconds, b.waiting, b.held, b.poisoned,
       h.stopped_at, b.failing_since, b.next_try_at, b.last_error, h.customer
  -- Sorted first, so that settings are read only until the page is full.
  from (select * from rowbell.subscription_backlog(100000) k
         where (@names::text[] is null or k.name = any (@names))
           and (@healths::text[] is null or k.health = any (@healths))
           and (@finding::text is null or k.name in (select rowbell.subscriptions_with_finding(@finding)))
           and (@all::boolean or @names is not null or @finding is not null
                or rowbell.is_listed(k.kind, k.health, k.poisoned, k.oldest_due_seconds))
           and (@after::text is null or k.name > @after)
         order by k.name offset 0) b
 cross join lateral (select k.state, k.types, k.scope, k.owner, k.customer, k.stopped_at, k.settings ->> 'url' as url
                       from rowbell.subscription_health k where k.id = b.id limit 1) h
 where (@customer::text is null or h.customer = @customer)
   and (not @all_customers::boolean or h.customer is not null)
   and (@search::text is null
        or strpos(lower(concat_ws(' ', b.name, h.customer, b.kind, array_to_string(h.types, ' '), h.scope, h.url)),
                  lower(@search)) > 0)
 order by b.name limit @row_limit::int;
