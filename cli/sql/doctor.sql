-- Problems of the installation and of the caller's clock.
-- Parameters:
--   @caller_time  in seconds since 1970
-- Rows: one per problem, the worst first; none when all is well. Locks: none.
-- commands: for a remedy of the form `rowbell ... && rowbell ...`, the arguments of each command.
-- The console runs these without a shell.
select f.severity, f.problem, f.subject, f.detail, f.advice, f.remedy,
       case when f.remedy ~ '^(rowbell|sudo) ' then 'shell' else 'sql' end as run_in,
       (select jsonb_agg(array(select btrim(word[1], '''')
                                 from regexp_matches(command, '''[^'']*''|[^ ]+', 'g') word offset 1))
          from string_to_table(f.remedy, ' && ') command
         where starts_with(f.remedy, 'rowbell ')) as commands
  from (select d.severity, d.problem, d.subject, d.detail, d.advice, d.remedy, d.ordinality
          from rowbell.doctor() with ordinality d
        union all
        select 'notice', 'clock is wrong', 'this machine',
               to_char(c.ahead, 'FMSG999999999990') || ' s ahead of the database', null,
               'sudo timedatectl set-ntp true', null
          from (select @caller_time::bigint - extract(epoch from now()) as ahead) c
         where abs(c.ahead) > 60) f
 order by f.ordinality
