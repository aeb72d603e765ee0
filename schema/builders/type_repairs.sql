-- A type that is corrected goes on with the changes that its problem has poisoned. A tracker needs no such help: a
-- problem stops it, and its walk reads the roots that have failed.

-- The trigger function that requeues the jobs which a type has poisoned, when it gets another definition or its
-- function is written again. A deploy may hold locks of the application's tables, so their number is limited.
create or replace function rowbell.object_type_corrected() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off as $$
declare
  most    constant int := 10000;
  type    constant text := (rowbell.object_head(new)).name;
  builder constant rowbell.subscriptions := (select s from rowbell.subscriptions s where s.id = new.subscription_id);
  seqs    bigint[];
begin
  if new.source ? 'track' or new.subscription_id <> old.subscription_id or rowbell.is_rehearsal()
     or (new.source, new.settings) = (old.source, old.settings)
        and (not new.settings ? 'computed' or rowbell.compute_function(new) is not null) then
    return null;
  end if;
  seqs := array(select w.event_seq from rowbell.jobs_waiting w
                 where w.subscription_id = builder.id and w.state = 'poisoned' order by w.event_seq limit most + 1);
  if cardinality(seqs) > most then
    raise warning 'rowbell: type %: more than % jobs are poisoned: run rowbell job requeue --subscription %',
      type, most, builder.name;
  end if;
  seqs := array(select job from unnest(seqs[:most]) as job
                 where (select true from rowbell.objects_made m
                         where m.event_seq = job and (m.type_id = new.type_id and m.change ^@ 'poison ') is true
                         limit 1));
  if seqs <> '{}' then
    perform rowbell.requeue_seqs(builder, seqs, since => null, until => null, dry_run => false, states => '{poisoned}',
                                 most => null, matching => false);
    perform rowbell.jobs_announce_requeue(builder.id);
  end if;
  return null;
end $$;

create or replace trigger object_type_corrected after update of settings on rowbell.object_types
  for each row execute function rowbell.object_type_corrected();
