-- Statistics from a time when other rows filled a table. Conditions that match those rows then seem to select everything, and all
-- others nothing. The rows have negative seqs. If they stay, they are at the front, where a wrong plan has to read them.
create procedure analyze_other_rows(target regclass, other_rows text, stay boolean) language plpgsql as $$
begin
  execute format('create table saved as select * from %1$s where event_seq > 0; truncate %1$s;'
                 'insert into %1$s %2$s from generate_series(-public.unit(30), -1) seq; analyze %1$s;', target, other_rows)
       || case when stay then '' else format('truncate %s;', target) end
       || format('insert into %s table saved; drop table saved', target);
end $$;

-- One paused subscription, one subject and one tenant.
create procedure skew_to_pause() language plpgsql as $$
begin
  call analyze_other_rows('rowbell.jobs_waiting', $q$(subscription_id, event_seq, state, subject) select 4, seq, 'held', 'posts/0'$q$, true);
  call analyze_other_rows('rowbell.events_set_aside', $q$select seq, 'posts/0'$q$, true);
  call analyze_other_rows('rowbell.stream_log', $q$(stream_id, position, prev, event_seq, scope, name, key, op)
                            select 1, -seq, -seq - 1, seq, 'tenant', 'posts', '0', 'update'$q$, false);
end $$;

-- One receiver that is down. The log has many tenants, and all its entries are newer than its statistics.
create procedure skew_to_outage() language plpgsql as $$
begin
  call analyze_other_rows('rowbell.jobs_waiting', $q$(subscription_id, event_seq, state, run_at) select 4, seq, 'waiting', now() + '1 d'$q$, true);
  call analyze_other_rows('rowbell.stream_log', $q$(stream_id, position, prev, event_seq, scope, name, key, op)
                            select 1, seq, seq - 1, seq, seq % 100, 'posts', seq, 'update'$q$, false);
end $$;
