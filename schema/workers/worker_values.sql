-- Reads the row values of a fetch in batches. A fetch learns job by job which ones it takes, so it reads ahead.

-- Returns for how many more jobs a fetch reads values in advance. What does not fit is read in vain, so the number
-- follows from the jobs that it has taken, and from the share that they have filled.
create or replace function rowbell.worker_lookahead(qty int, taken int, filled float8) returns int
language sql immutable
return greatest(least(qty - taken - 1, 16 * greatest(taken, 1), 100,
                      floor(taken * (1 - filled) / nullif(filled, 0))), 0);

-- Returns up to `more` of the `heads` that follow `first`, with at most 1 MiB of stored data.
create or replace function rowbell.worker_upcoming(first bigint, more int, heads bigint[]) returns bigint[]
language plpgsql stable as $$
declare
  seqs  constant bigint[] := (heads[array_position(heads, first) + 1:])[:more];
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
