-- Problems of the installation and of the caller's clock.
-- Parameters:
--   @caller_time  in seconds since 1970
-- Rows: one per problem, the worst first; none when all is well. Locks: none.
-- commands: for a remedy of the form `rowbell ... && rowbell ...`, the arguments of each command.
-- The console runs these without a shell.
select f.severity, f.problem, f.subject, f.detail, f.advice, f.remedy, f.run_in, f.commands, f.of_customers,
       f.is_problem, f.kind, f.names[:5] as first_names
  from (select * from rowbell.doctor_rows() with ordinality
        union all
        select 'notice', 'clock is wrong', 'this machine',
               to_char(c.ahead, 'FMSG999999999990') || ' s ahead of the database', null,
               'sudo timedatectl set-ntp true', 'shell', null, false, true, null, '{this machine}', null
          from (select @caller_time::bigint - extract(epoch from now()) as ahead) c
         where abs(c.ahead) > 60) f
 order by f.ordinality
