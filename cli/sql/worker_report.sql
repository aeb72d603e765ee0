-- Completes ($1), releases ($2) and extends ($3) leases, each a uuid[] of tokens. $4 the lease in milliseconds.
-- One row: the tokens whose lease is lost. Locks: those jobs.
select rowbell.worker_complete($1::uuid[], strict => false) || rowbell.worker_release($2::uuid[])
       || rowbell.worker_extend($3::uuid[], $4::bigint * interval '1 millisecond');
