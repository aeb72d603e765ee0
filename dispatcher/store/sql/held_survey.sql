-- Active subscriptions that still have held jobs: after a resume, or from a relay whose snapshot was older
-- than the resume.
-- Parameters: none. Rows: id of each.
-- Locks: none. Index: jobs_waiting_held, one probe for each subscription with held jobs.
select h.id
  from rowbell.held_subscriptions() h(id)
 where (select s.state = 'active' from rowbell.subscriptions s where s.id = h.id);
