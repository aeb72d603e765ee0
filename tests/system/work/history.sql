-- Runs while a snapshot is held. The work of unit 2 gets done, and leaves dead rows at the front of every queue.
update rowbell.events set fanned_out_at = now() where seq between unit(1) + 1 and unit(2);
delete from rowbell.jobs where event_seq <= unit(2);
delete from rowbell.jobs_waiting where event_seq <= unit(2) and state <> 'cancelled';

insert into posts select -i from generate_series(1, 10) i;
create table receipt as select rowbell.receipt() as token;
create function receipts() returns text[] return array(select token from receipt);
