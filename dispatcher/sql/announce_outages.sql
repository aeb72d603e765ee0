-- Announces the webhooks that have been failing for minutes, and those that have recovered.
-- Rows: 1: how many events were recorded.
select rowbell.announce_outages();
