-- The values of headers and secret URLs are sealed. An existing installation defers that, so that it can go back.
-- compatible_from: 48
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

create table rowbell.sealing_deferred (since timestamptz not null default now());
alter table rowbell.sealing_deferred replica identity full;
insert into rowbell.sealing_deferred select where current_setting('rowbell.upgraded_from')::int > 0;
