// The worker subscription `w` to the events of all tenants, for the tests of the options fair and rate.
import pg from 'pg';
import { queue } from './queue.mjs';

export async function tenantQueue(t, options) {
  const q = await queue(t, options);
  const set = changes => q.rows(`select rowbell.set_worker('w', $1)`, [changes]);
  await set({ all_scopes: true });
  /** `scope` is an SQL expression of n, which runs from 1 to count. */
  const record = (count, scope) =>
    q.rows(`select count(rowbell.record('mail', n::text, '{}', (${scope})::text)) from generate_series(1, ${count}) n`);
  const add = async (count, scope) => {
    await record(count, scope);
    await q.add([]);
  };
  /** Opens a session, and returns its function like `rows`. A wait for a lock fails. */
  const session = async (url = q.url) => {
    const client = new pg.Client(url).on('error', () => {});
    await client.connect();
    q.atEnd(() => client.end());
    await client.query(`set lock_timeout = '30s'`);
    return async (text, values) => (await client.query({ text, values, rowMode: 'array' })).rows.flat();
  };
  /** Fetches and completes jobs, and returns their scopes. */
  const work = (qty, rows = q.rows) => rows(
    `select coalesce(scope, '-') from rowbell.worker_fetch('w', $1) where rowbell.worker_complete(array[token]) = '{}'`, [qty]);
  const next = async (qty, rows) => (await work(qty, rows)).join('');
  /** The housekeeper's step. */
  const tend = () => q.rows('select rowbell.turns_tend()');
  /** Returns how many entries of a table's indexes a fetch reads. */
  const entriesRead = async table => {
    const entries = `select sum(pg_stat_get_xact_tuples_returned(indexrelid))::int from pg_index where indrelid = $1::regclass`;
    await q.rows('begin');
    const before = await q.value(entries, [table]);
    await work(1);
    const after = await q.value(entries, [table]);
    await q.rows('commit');
    return after - before;
  };
  return { ...q, set, record, add, session, work, next, tend, entriesRead };
}
