-- An expression: the words for why.reason, which rowbell.job_wait returns for a job of the subscription `s`.
case case when why.reason in ('queue', 'outage') and s.kind <> 'worker'
               and not exists (select from rowbell.processes p where p.program = 'rowbell-dispatcher')
          then 'no dispatcher' else why.reason end
                when 'sending' then 'an attempt is under way'
                when 'paused' then 'the subscription is paused'
                when 'disabled' then 'the subscription is disabled'
                when 'left' then 'its file no longer has the subscription'
                when 'order' then 'an earlier event of the same subject must go first'
                when 'retry_after' then 'the receiver has asked for a pause'
                when 'retry' then 'its next attempt is not due yet'
                when 'pace' then 'it is not due yet'
                when 'outage' then 'the receiver is failing, so it gets few requests'
                when 'poll' then 'its customer has not polled for it yet'
                when 'leased' then 'its customer has got it, but has not acknowledged it yet'
                when 'no dispatcher' then 'no dispatcher is running'
                when 'queue' then case s.kind when 'worker' then 'no worker has fetched it yet'
                                              else 'it has not had its turn yet' end end
