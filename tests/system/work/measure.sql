-- What this session has counted so far. The counters include statements inside functions and triggers, and dead index entries.
create type counter as (relname name, reads bigint, blocks bigint, changed bigint);
create function counters() returns setof counter
begin atomic
  select relname, pg_stat_get_xact_tuples_returned(oid) as reads, pg_stat_get_xact_blocks_fetched(oid) as blocks,
         pg_stat_get_xact_tuples_inserted(oid) + pg_stat_get_xact_tuples_updated(oid) + pg_stat_get_xact_tuples_deleted(oid) as changed
    from pg_class where relnamespace in ('rowbell'::regnamespace, 'public'::regnamespace);
end;

-- Describes how a case broke its limits, or returns NULL. A read may descend an index and visit the table: 5 blocks. A change may do so
-- for each index: 20 blocks. Planning a custom plan may also read the ends of indexes, depending on ANALYZE's random sample.
create function violation(before counter[], returned bigint, least_work bigint, most_reads bigint) returns text
begin atomic
  select format('work %s (at least %s), reads %s (at most %s), blocks %s; most on %s', returned + sum(changed), least_work,
                sum(reads), most_reads, sum(blocks), (array_agg(relname order by reads + blocks desc))[1:2])
    from (select relname, a.reads - b.reads as reads, a.blocks - b.blocks as blocks, a.changed - b.changed as changed
            from counters() a join unnest(before) b using (relname)) used
  having returned + sum(changed) < least_work or sum(reads) > most_reads
      or sum(blocks) > 5 * most_reads + 20 * sum(changed) + case current_setting('plan_cache_mode') when 'force_custom_plan' then 500 else 0 end;
end;
