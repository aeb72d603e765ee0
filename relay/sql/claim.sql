-- A part of each pass: locks the next batch of events.
  select e.ctid as row_id, e.seq, e.type_id, e.scope, rowbell.net_is_flagged(e.fanout_via) as is_net,
         case when e.key is null and e.op is not null then rowbell.ddl_cause(e.seq) end is not null as is_ddl,
         e.subject, e.key is null and e.op is null as is_domain,
         (e.xmax = pg_current_xact_id_if_assigned()::xid) is true as was_ours   -- an earlier statement has locked it
    from rowbell.events e
\ir window.sql
   order by e.seq
   limit 200
     for update skip locked
