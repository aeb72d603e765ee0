-- Lets retention pass a row that cannot be deleted, such as an event that a foreign key of the application refers to.

-- Deletes these rows of one of our tables, and returns the sum of the expression `weight` over them. If a row causes an
-- error, it is found by halving, and stays. Doctor then names its event, until the table has been pruned for 15 minutes
-- without such a row; that is longer than the longest rest of a chore.
create or replace function rowbell.prune_rows(relation name, places tid[], weight text default '1') returns bigint
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  title  constant text := 'a row of ' || relation;
  half   constant int := cardinality(places) / 2;
  pruned bigint := 0;
  seq    bigint;
begin
  if places <> '{}' then
    set constraints all immediate;   -- a deferred foreign key would fail the commit
    execute format('with gone as (delete from rowbell.%I where ctid = any ($1) returning %s as weight) '
                   'select coalesce(sum(weight), 0) from gone', relation, weight) into pruned using places;
  end if;
  delete from rowbell.housekeeping h
   where h.ctid = (select k.ctid from rowbell.housekeeping k
                    where k.chore = title and k.failed_at < now() - interval '15 minutes' for update skip locked);
  return pruned;
exception when others then
  if rowbell.error_spares_no_row(sqlstate) then
    raise;
  elsif half > 0 then
    return rowbell.prune_rows(relation, places[:half], weight)
           + rowbell.prune_rows(relation, places[half + 1:], weight);
  end if;
  execute format('select %I from rowbell.%I where ctid = $1',
                 case relation when 'events' then 'seq' else 'event_seq' end, relation) into seq using places[1];
  perform rowbell.housekeeping_result(title, format('event %s is not pruned: %s', seq, sqlerrm));
  return 0;
end $$;
