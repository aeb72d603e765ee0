// A table `orders` with the option net, a worker that takes its events, and real relays with a relay's rights.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { shop } from '../../timers/shop.mjs';

export { HANG } from '../../timers/shop.mjs';

export const PAID = '$.new.status == "paid" && !($.old.status == "paid")';

// The statements of the trigger are captured before the one that fires it.
const TABLE = `
  create table orders (id int primary key, tenant text, status text, total int, note text, hidden boolean)
    PARTITIONING;
  create function react() returns trigger language plpgsql as $$ begin
    if new.status = 'pack' then update orders set status = 'packed' where id = new.id;
    elsif new.status = 'drop' then delete from orders where id = new.id; end if;
    return null;
  end $$;
  create trigger react after insert or update on orders for each row execute function react();
  insert into orders select i, 'a', 'open', 0 from generate_series(1, 20) i`;
const PARTITIONS = `partition by hash (id);
  create table orders_0 partition of orders for values with (modulus 2, remainder 0);
  create table orders_1 partition of orders for values with (modulus 2, remainder 1)`;

/** @param {number} id */
export const insert = (id, status = 'open', tenant = 'a') =>
  `insert into orders values (${id}, '${tenant}', '${status}', 0) on conflict do nothing;`;
/** @param {number} id @param {string} changes */
export const update = (id, changes) => `update orders set ${changes} where id = ${id};`;
/** @param {number} id */
export const remove = id => `delete from orders where id = ${id};`;

/** @param {{status?: string, total?: number}} [values] */
export const side = values => values ? `${values.status ?? '?'},${values.total ?? '?'}` : '-';

/** A job as one line, such as "update a/7 open,0 paid,69". A value that is left out is a question mark. @param {any} job */
export function line({ type, scope, data }) {
  assert.equal(type, `${data.table}.${data.op}`);
  return `${data.op} ${scope}/${data.key}` + (data.key ? ` ${side(data.old)} ${side(data.new)}` : '');
}

/** @param {import('node:test').TestContext} t @param {object} [options] of the table */
export async function orders(t, options = {}, partitioned = false) {
  const p = await shop(t);
  await p.admin(TABLE.replace('PARTITIONING', partitioned ? PARTITIONS : ''));
  await p.admin(`select rowbell.publish_table('orders', $1)`,
    [{ scope: 'tenant', include: ['status', 'total'], soft_delete: 'hidden', net: true, ...options }]);
  const addWorker = async (/** @type {string} */ name, settings = {}) => {
    await p.admin(`select rowbell.add_worker($1, '{orders.*}')`, [name]);
    await p.admin('select rowbell.set_worker($1, $2)', [name, { include: ['status', 'total'], ...settings }]);
  };
  await addWorker('every');

  const relayEnv = { ...p.env, DATABASE_URL: p.urlOf('relay') };
  const fanOut = async () => {
    const { stderr } = await promisify(execFile)('rowbell-relay', ['--once'], { env: relayEnv });
    assert.doesNotMatch(stderr, /_failed/);
  };
  // Completes a worker's jobs, and returns them in the order in which it got them.
  const jobs = async (worker = 'every') => {
    const taken = [];
    for (;;) {
      const batch = await p.admin(`select type, scope, data, rowbell.event_seq(id) as seq, token
                                     from rowbell.worker_fetch($1, 500, '1 hour') order by seq`, [worker]);
      if (batch.length === 0) return taken;
      await p.admin('select rowbell.worker_complete($1)', [batch.map(job => job.token)]);
      taken.push(...batch);
    }
  };
  const lines = async (worker = 'every') => (await jobs(worker)).map(line);
  // Commits the statements as one transaction, and checks what the worker gets.
  const gives = async (/** @type {string} */ sql, /** @type {string[]} */ ...expected) => {
    await p.admin(sql);
    await fanOut();
    assert.deepEqual(await lines(), expected, sql.slice(0, 300));
  };
  return { ...p, relayEnv, addWorker, fanOut, jobs, lines, gives };
}
