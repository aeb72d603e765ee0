-- Reads the row values of a fetch in batches. A fetch learns job by job which ones it takes, so it reads ahead.

-- Returns for how many more jobs a fetch reads values in advance. What does not fit is read in vain, so the number
-- follows from the jobs that it has taken, and from the share that they have filled.
create or replace function rowbell.worker_lookahead(qty int, taken int, filled float8) returns int
language sql immutable
return greatest(least(qty - taken - 1, 16 * taken, 100, floor(taken * (1 - filled) / nullif(filled, 0))), 0);

-- Returns up to `more` jobs that a fetch is likely to take after `first`, with at most 1 MiB of stored data. It locks
-- none. `heads` has all jobs of an ordered or fair fetch.
create or replace function rowbell.worker_upcoming(
  worker_id int, first bigint, more int, heads bigint[], clock timestamptz)
returns bigint[]
language plpgsql stable as $$
declare
  seqs  constant bigint[] := coalesce(
    (heads[array_position(heads, first) + 1:])[:more],
    array(select k.event_seq from rowbell.jobs k
           where k.subscription_id = worker_id and k.event_seq > first
             and (k.lease_until is null or k.lease_until < clock)
           order by k.event_seq limit more));
  sizes constant jsonb := rowbell.values_sizes(seqs);
begin
  return array(
    select s.seq
      from (select u.seq, sum((sizes -> u.seq::text)::int
                              + (select coalesce(pg_column_size(e.data), 0) from rowbell.events e where e.seq = u.seq))
                            over (rows unbounded preceding) as bytes
              from unnest(seqs) as u (seq)) s
     where s.bytes <= 1048576);
end $$;

-- Reads the values of the job `first`, and of those `ahead`. After an error it tries half of those, so an error that
-- it raises belongs to the first job or to the database. The arrays have an element for each job that it has read.
create or replace function rowbell.worker_read(reader rowbell.subscriptions, first bigint, ahead bigint[],
                                               out seqs bigint[], out payloads jsonb[], out denials text[])
language plpgsql stable as $$
begin
  select array_agg(v.seq), array_agg(v.data), array_agg(v.denied) into seqs, payloads, denials
    from rowbell.values_delivered(reader, first || ahead) v;
exception when others then
  if ahead = '{}' then
    raise;
  end if;
  select * into seqs, payloads, denials from rowbell.worker_read(reader, first, ahead[:cardinality(ahead) / 2]);
end $$;
