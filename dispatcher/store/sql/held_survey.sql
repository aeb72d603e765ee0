-- Subscriptions that have held jobs. An active one has some after a resume, or from a relay whose snapshot was older
-- than the resume.
-- Parameters: none. Rows: id of each.
-- Locks: none. Index: jobs_waiting_held, one probe for each subscription with held jobs.
select h.id from rowbell.held_subscriptions() h(id);
