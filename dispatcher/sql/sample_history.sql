-- Adds a sample to rowbell.history.
-- Parameters: none. Rows: one with 0, so that the housekeeper logs nothing. Locks: expired samples.
-- Reads the attempts of two minutes, those that autovacuum has not summarized in attempts_time yet,
-- and at most 10,000 rows of each state of the backlog.
select 0 from rowbell.sample_history();
