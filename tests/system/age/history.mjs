// Gives the shop a history at two sizes, each in a database of its own, and counts the buffers that are read of it.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { until } from '../../release/surface/build.mjs';
import { PROCESSES } from '../../release/upgrade/installation.mjs';
import { newOrder } from './world.mjs';

// The tables that grow with time. Only their buffers count, because the catalog's would hide a scan of them.
const TABLES = ['events', 'event_values', 'steps', 'objects_made', 'jobs_waiting', 'attempts_stored', 'endpoint_attempts',
  'answers', 'stream_log'];

// A copy of the original has about 850 events. Both sizes have the same traffic, and the larger one a retention that
// is ten times as long. `pruned` copies are beyond it. In the newer half of these, open jobs keep some events.
export const SIZES = [{ name: 'small', retained: 20, pruned: 12 }, { name: 'large', retained: 200, pruned: 120 }];
const PERIOD_MINUTES = 150;
// The work of a measured chore that prunes. It takes several steps, so that one more or less makes little difference.
export const DUE_COPIES = 4;

// The orders of each customer in the original.
const ORDERS = { busy: 20, paused: 25, dead: 8, rejecting: 4, quiet: 2, leaving: 2,
  ...Object.fromEntries(Array.from({ length: 34 }, (_, i) => [`other${i}`, 1])) };

// The retention with which this many of the retained copies are due for pruning.
export const retentionMs = (size, due = 0) => (size.retained - due - 0.5) * PERIOD_MINUTES * 60_000;
export const pruneLine = (size, due) =>
  `prune ${['events', 'attempts', 'stream'].map(rows => `--${rows} ${retentionMs(size, due) / 1000}s`).join(' ')}`;

// Lets the real processes deliver the original. Returns the names of the endpoints, by customer.
export async function deliverOriginal(shop) {
  const endpoints = await shop.addEndpoints(Object.keys(ORDERS));
  await shop.rowbell('app', `subscription pause ${endpoints.paused}`);
  await shop.rowbell('app', `subscription set ${endpoints.dead} --expire-after 1h`);
  for (const name of PROCESSES) await shop.start(name);
  const turns = Object.entries(ORDERS)
    .flatMap(([customer, orders]) => Array.from({ length: orders }, (_, i) => ({ customer, at: (i + 0.5) / orders })));
  await shop.session(async session => {
    await session.query("select rowbell.record('refund.made', 'refunds/1', '{}', 'quiet')");
    for (const [i, { customer }] of turns.sort((a, b) => a.at - b.at).entries()) {
      await session.query(newOrder(i + 1, customer));
      await session.query(`update orders set status = 'paid' where id = ${i + 1}`);
    }
    await session.query(`select setval('orders_id_seq', ${turns.length})`);
  });
  await shop.untilDelivered();
  assert.equal((await shop.work()).length, turns.length);
  await until('a failure of the dead endpoint, and a sample', () => shop.value(`select exists (select from rowbell.history)
    and failing_since is not null from rowbell.subscription_health where customer = 'dead'`));
  await shop.stop();
  // Its dispatcher has left most jobs ready while it probed. They would be sent in the middle of a measurement.
  await shop.sql('app', `select rowbell.jobs_set_aside(array(select ctid from rowbell.jobs), 'held');
    update rowbell.jobs_waiting set state = 'waiting', run_at = now() + interval '1 day'
     where subscription_id = (select id from rowbell.subscriptions where customer = 'dead')`);
  return endpoints;
}

// The first scan that meets the index entry of a deleted row visits the table, and marks the entry for later scans.
// That happens once for each row, and must not be charged to whatever is measured first.
const MARK_DEAD_ENTRIES = `set enable_seqscan = off; set enable_bitmapscan = off; set enable_sort = off;
  set enable_incremental_sort = off; set jit = off;
  select format('select count(*) from (select from %s where %s order by %s offset 0) entries', i.indrelid::regclass,
                coalesce(pg_get_expr(i.indpred, i.indrelid), 'true'),
                (select string_agg(pg_get_indexdef(i.indexrelid, k, true), ', ' order by k)
                   from generate_series(1, i.indnkeyatts) k))
    from pg_index i join pg_class t on t.oid = i.indrelid
   where t.relnamespace = 'rowbell'::regnamespace and pg_index_column_has_property(i.indexrelid, 1, 'orderable') \\gexec`;

// Makes the database of a size. Returns its numbers of events: retained, kept, and pruned but not vacuumed.
export async function makeHistory(shop, size) {
  await shop.psql('postgres', `create database ${size.name} template ${shop.database} owner app`, 'postgres');
  return shop.inDatabase(size.name, async () => {
    await shop.sql('postgres', 'update rowbell.environment set home = null'); // a claim would move the numbers of events
    for (const table of TABLES) assert.ok(await shop.value(`select exists (table rowbell.${table})`), `${table} has rows`);
    await shop.psql('postgres', `\\set tables {${TABLES}}
      \\set copies ${size.retained + size.pruned}
      \\set copies_with_jobs ${size.retained + size.pruned / 2}
      \\set period ${PERIOD_MINUTES}min
      ${readFileSync(new URL('history.sql', import.meta.url), 'utf8')}`);
    const all = await shop.value('select count(*)::int from rowbell.events');
    await shop.rowbell('app', pruneLine(size));
    // Doctor learns the retention from the housekeeper, who notes it at most every 30 s.
    await shop.sql('app', `insert into rowbell.growth values ('events', ${retentionMs(size)}, now(), now(), 0, 0)
      on conflict (name) do update set keep_ms = excluded.keep_ms`);
    await shop.psql('postgres', MARK_DEAD_ENTRIES);
    const [{ left, kept }] = await shop.sql('app', `select count(*)::int as left,
      count(*) filter (where occurred_at < now() - interval '${retentionMs(size)} ms')::int as kept from rowbell.events`);
    return { retained: left - kept, kept, pruned: all - left };
  });
}

// A session reports its counts at the latest when it ends, and before it leaves pg_stat_activity.
async function buffersSoFar(observer) {
  await until('the end of all sessions', async () => (await observer.query(`select from pg_stat_activity
    where datname = current_database() and pid <> pg_backend_pid()`)).rowCount === 0);
  // A BRIN index is always read whole. That is little, except with the short ranges of history.sql, so it is left out.
  const { rows } = await observer.query(`select t.relname, sum(pg_stat_get_blocks_fetched(part.oid))::int as buffers
      from pg_class t join pg_class part
        on part.oid = any (array[t.oid, t.reltoastrelid] || array(select indexrelid from pg_index where indrelid = t.oid))
     where t.relnamespace = 'rowbell'::regnamespace and t.relname = any ($1)
       and part.relam <> (select oid from pg_am where amname = 'brin')
     group by t.relname`, [TABLES]);
  return Object.fromEntries(rows.map(row => [row.relname, row.buffers]));
}

// Returns the buffers that `action` and the processes that it starts read of each table, with its indexes.
// `observer` is a session of the same database that does nothing else.
export async function buffersOf(shop, observer, action) {
  const before = await buffersSoFar(observer);
  try {
    await action();
  } finally {
    await shop.stop();
  }
  const after = await buffersSoFar(observer);
  return Object.fromEntries(TABLES.map(table => [table, after[table] - before[table]]));
}
