-- Attempts keep their error. Alerts about poisoned jobs are sent at most once per subscription and minute.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- A dispatcher's statement locks these two tables in this order.
alter table rowbell.attempts
  add column error text,   -- one line for people; NULL after a success
  add column code  text;   -- NULL if the class or the status says as much; read it with rowbell.attempt_code
alter table rowbell.subscription_state add column alerted_at timestamptz;   -- the last rowbell.job.poisoned

-- Otherwise every search by time reads all rows that were added since the last vacuum.
alter index rowbell.attempts_started set (autosummarize = on);

-- Poisoned jobs that no alert has reported yet. Processes only append, so they never wait for each other.
create table rowbell.alerts_pending (
  subscription_id int not null,
  data            jsonb not null   -- as in the alert: jobs, class, seqs
);
create index alerts_pending_subscription on rowbell.alerts_pending (subscription_id);
alter table rowbell.alerts_pending replica identity full;
