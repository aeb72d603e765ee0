-- The size of Rowbell's tables, and the size that they reach at the present rate and retention, for status and doctor.

-- INTERNAL for everybody. Commands call it with the rights of their login.
-- Estimates the rows of a table. After a crash or a failover, the statistics count only from then on, until the next
-- vacuum or analyze. The catalog still has the estimate from before.
create or replace function rowbell.live_rows(relation oid) returns bigint
language sql stable
return greatest(pg_stat_get_live_tuples(relation),
                (select c.reltuples::bigint from pg_class c
                  where c.oid = relation
                    and pg_stat_get_vacuum_count(relation) + pg_stat_get_autovacuum_count(relation)
                        + pg_stat_get_analyze_count(relation) + pg_stat_get_autoanalyze_count(relation) = 0));

-- Estimates the bytes that a new row of a table takes, with its indexes. It measures the newest rows, because the
-- table's size includes the space that pruning freed.
create or replace function rowbell.row_bytes(relation regclass, newest text) returns float8
language plpgsql set search_path = pg_catalog, pg_temp set enable_sort = off set jit = off as $$
declare
  width float8;
begin
  execute format('select avg(pg_column_size(n)) from (select * from %s order by %s limit 100) n', relation, newest)
    into width;
  -- A row is padded to 8 bytes and has a pointer of 4. The indexes are assumed to grow in proportion to the table.
  return (coalesce(width, 0) + 8)
         * (1 + least(pg_indexes_size(relation) / greatest(pg_table_size(relation), 1)::float8, 3));
end $$;

-- Renews the forecast for one table, at most every 30 s. The rate is the mean of about a day, so that nights and peaks
-- balance.
create or replace function rowbell.sample_table(table_name text, newest text, keep_ms bigint) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  relation constant regclass := format('rowbell.%I', table_name);
  inserted constant bigint := pg_stat_get_tuples_inserted(relation);
  previous rowbell.growth;
  seconds  float8;
  rate     float8;
  width    float8 := 0;
begin
  select * into previous from rowbell.growth g where g.name = table_name;
  seconds := extract(epoch from now() - previous.sampled_at);
  if seconds between 0 and 30 then
    return;
  end if;
  if seconds > 0 and inserted >= previous.inserted then   -- a crash or a failover resets the statistics
    rate := previous.rows_per_second
            + ((inserted - previous.inserted) / seconds - previous.rows_per_second)
              * least(seconds / least(extract(epoch from now() - previous.first_at), 86400), 1);
    if rate < 1e-12 then
      rate := 0;   -- after two years without an insert, the mean would underflow, which is an error
    else
      width := rowbell.row_bytes(relation, newest);
    end if;
  end if;
  insert into rowbell.growth as g (name, keep_ms, first_at, sampled_at, inserted, rows_per_second, expected_bytes)
    values (table_name, keep_ms, now(), now(), inserted, 0, null)
    on conflict on constraint growth_pkey do update
      set keep_ms = keep_ms, sampled_at = now(), inserted = inserted, first_at = least(g.first_at, now()),
          rows_per_second = coalesce(rate, g.rows_per_second),
          expected_bytes = case when rate is null then g.expected_bytes
                                else least(rate * width * keep_ms / 1000, 1e17) end;   -- their sum must fit a bigint
end $$;

-- INTERNAL for dispatcher.
-- Renews the forecasts for events, attempts_stored or stream_log, and for the tables that are pruned with it.
create or replace function rowbell.sample_growth(table_name text, keep_ms bigint) returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.sample_table(t.name, t.newest, keep_ms)
     from rowbell.table_bounds() t where t.pruned_with = table_name;
end $$;

-- INTERNAL for operator.
-- Returns each table with its bytes, which include its indexes, and its forecast if it has one. A sum of forecasts
-- counts the other tables with their present bytes. These come from the statistics, so no table is locked.
create or replace function rowbell.table_sizes()
returns table (name text, relation oid, pruned_with text, bytes bigint, keep_ms bigint, expected_bytes bigint)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select t.name, c.oid, t.pruned_with,
         (select sum(p.relpages) from pg_class p
           where p.oid = any (c.heaps || array(select i.indexrelid from pg_index i where i.indrelid = any (c.heaps))))
           * current_setting('block_size')::bigint,
         g.keep_ms, g.expected_bytes
    from rowbell.table_bounds() t
   cross join lateral (select k.oid, array[k.oid, k.reltoastrelid] as heaps from pg_class k
                        where k.oid = to_regclass('rowbell.' || t.name) offset 0) c   -- one lookup for each table
    left join rowbell.growth g on g.name = t.name;
end;
