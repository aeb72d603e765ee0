// Random transactions against a model: the net changes of a transaction are the difference between the table before
// and after it. Writers interleave, while two relays work and are killed (G2, G3). dev/test --seed gives other runs.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { until } from '../../../support/world.mjs';
import { Dice } from '../../../support/dice.mjs';
import { HANG, insert, line, orders, remove, side, update } from './orders.mjs';

const SEED = Number(process.env.ROWBELL_TEST_SEED || 1);
const ROUNDS = 25;
const WRITERS = [1, 2, 3];

/** Writer N has the orders from N00 on, and the tenants aN and bN, so none waits. @param {Dice} dice @param {number} writer */
function statement(dice, writer) {
  const [id, other] = [0, 0].map(() => 100 * writer + dice.number() % 8);
  const status = dice.pick(['open', 'paid', 'pack', 'drop']);
  const tenant = dice.pick(['a', 'b']) + writer;
  const sql = dice.pick([
    ...Array(4).fill(insert(id, status, tenant)),
    remove(id),
    update(id, `status = '${status}'`),
    update(id, 'total = total + 1'),
    update(id, `tenant = '${tenant}'`),
    update(id, `hidden = ${dice.chance(0.4)}`),
    remove(other) + update(id, `id = ${other}`),
    `update orders set total = total + 1 where id in (${id}, ${other});`,
    `with gone as (delete from orders where id = ${id} returning *)
     insert into orders select id, tenant, 'again', total + 1 from gone;`,
    `delete from tenants where name = '${tenant}'; insert into tenants values ('${tenant}');`,
    `update tenants set name = 'x${tenant}' where name = '${tenant}';
     update tenants set name = '${tenant}' where name = 'x${tenant}';`,
  ]);
  return dice.chance(0.2) ? `savepoint s; ${sql} ${dice.pick(['release', 'rollback to'])} s` : sql;
}

/** The visible rows of a writer, by "tenant/id". @param {import('../../timers/shop.mjs').Session} session @param {number} writer */
async function rowsOf(session, writer) {
  const rows = await session('select * from orders where id / 100 = $1 and hidden is not true', [writer]);
  return new Map(rows.map(row => [`${row.tenant}/${row.id}`, row]));
}

/** A row that ends as it began may have an event or not.
 * @param {Map<string, any>} before @param {Map<string, any>} after @param {string[]} watched @param {string[]} got */
function expectedLines(before, after, watched, got) {
  return [...new Set([...before.keys(), ...after.keys()])].flatMap(address => {
    const [was, now] = [before.get(address), after.get(address)];
    const text = `${!was ? 'create' : now ? 'update' : 'delete'} ${address} ${side(was)} ${side(now)}`;
    return watched.some(column => was?.[column] !== now?.[column]) || got.includes(text) ? [text] : [];
  });
}

/** @param {import('node:test').TestContext} t @param {{watch?: string[], partitioned?: boolean}} table */
async function play(t, { watch, partitioned }) {
  t.diagnostic(`seed ${SEED}`);
  const p = await orders(t, { watch }, partitioned);
  await p.addWorker('ordered', { ordered: true });
  await p.admin(`create table tenants (name text primary key);
    insert into tenants select unnest('{a,a1,a2,a3,b1,b2,b3}'::text[]);
    alter table orders add foreign key (tenant) references tenants on delete cascade on update cascade`);
  const dice = new Dice(SEED);
  const writers = await Promise.all(WRITERS.map(async number => ({ number, run: await p.session() })));
  const startRelay = () => spawn('rowbell-relay', [], { env: p.relayEnv, stdio: 'ignore' });
  const relays = [startRelay(), startRelay()];
  t.after(() => relays.forEach(relay => relay.kill('SIGKILL')));

  const transactions = [];
  for (let round = 1; round <= ROUNDS; round++) {
    const before = await Promise.all(writers.map(writer => rowsOf(writer.run, writer.number)));
    for (const writer of writers) await writer.run('begin');
    for (let left = dice.pick([10, 10, 20, 40, 300]); left > 0; left--) {
      const writer = dice.pick(writers);
      await writer.run(statement(dice, writer.number));
    }
    for (const [i, { run, number }] of writers.entries()) {
      const xact = await run.one('select pg_current_xact_id()');
      transactions.push({ xact, before: before[i], after: await rowsOf(run, number) });
      await run('commit');
    }
    if (round % 5 === 0) {
      const [victim] = relays.splice(round % 2, 1, startRelay());
      assert.ok(victim.kill('SIGKILL'));
      await once(victim, 'exit');
    }
  }
  await until('the fan-out', () => p.admin.one('select bool_and(fanned_out_at is not null) from rowbell.events'));

  const jobs = await p.jobs();
  const xacts = await p.admin.one('select json_object_agg(seq, xact) from rowbell.events');
  assert.ok(jobs.length > 100);
  for (const { xact, before, after } of transactions) {
    const got = jobs.filter(job => xacts[job.seq] === xact).map(line).sort();
    assert.deepEqual(got, expectedLines(before, after, watch ?? ['status', 'total'], got).sort());
  }
  const ordered = await p.jobs('ordered');
  assert.equal(ordered.length, jobs.length);
  const versions = new Map();
  for (const { scope, data } of ordered) {
    assert.ok(data.version > (versions.get(scope + data.key) ?? ''));
    versions.set(scope + data.key, data.version);
  }
}

test('net: random transactions on a plain table', HANG, t => play(t, {}));

test('net: random transactions on partitions, with watch', HANG, t => play(t, { watch: ['status'], partitioned: true }));
