// Routine work does not grow with rows that are kept, pruned, or another tenant's. Each operation runs on two histories,
// one ten times the other. Of each table, it may read at most twice the buffers in the larger one.
//
// An operation is { name, prepare, run }. Both functions get the shop, the size and the facts below, and only `run` is
// measured. It gets the result of `prepare` as `prepared`, and asserts that it has done or shown something.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { YEARLY } from '../../support/calendar.mjs';
import { chores } from './chores.mjs';
import { commands, unmeasuredCommands } from './commands.mjs';
import { EXCEPTIONS } from './exceptions.mjs';
import { buffersOf, deliverOriginal, makeHistory, SIZES } from './history.mjs';
import { pages, unmeasuredPages } from './pages.mjs';
import { traffic } from './traffic.mjs';
import { openShop } from './world.mjs';

const MOST_GROWTH = 2;
// An exception is obsolete below this growth. The gap keeps one that is near the limit from failing by chance.
const LEAST_GROWTH = 1.3;
// Fewer buffers count as this many: a few more levels of an index are no growth. A scan of a table reads far more.
const FEW_BUFFERS = 50;

const operations = [...chores, ...pages, ...commands, ...traffic];
const sum = buffers => Object.values(buffers).reduce((a, b) => a + b);

// What operations refer to: each customer's endpoint, and a delivered event of the busy one that is a day old.
async function factsOf(shop, endpoints) {
  const [event] = await shop.inDatabase(SIZES[0].name, () => shop.sql('app', `
    select e.seq, rowbell.event_id(e.occurred_at, e.seq) as id, e.subject from rowbell.events e
      join rowbell.event_types t on t.id = e.type_id
     where t.type = 'order.paid' and e.scope = 'busy' and e.occurred_at < now() - interval '1 day'
     order by e.seq desc limit 1`));
  return { ...endpoints, ...event, receiver: shop.receiver, yearly: YEARLY };
}

async function measure(shop, observers, facts, { prepare, run }) {
  const results = [];
  for (const [i, size] of SIZES.entries()) {
    results.push(await shop.inDatabase(size.name, async () => {
      const given = { shop, size, ...facts }, prepared = await prepare?.(given);
      return buffersOf(shop, observers[i], () => run({ ...given, prepared }));
    }));
  }
  return results;
}

function judge(name, [small, large]) {
  const growth = table => large[table] / Math.max(small[table], FEW_BUFFERS);
  const describe = table => `${table} ${small[table]} -> ${large[table]}`;
  const exceptions = EXCEPTIONS.filter(row => row.operations.includes(name));
  const excepted = exceptions.flatMap(row => row.tables);
  const grown = Object.keys(small).filter(table => growth(table) > MOST_GROWTH);
  return {
    line: `${name.padEnd(68)}${`${sum(small)}`.padStart(8)}${`${sum(large)}`.padStart(9)}  ${grown.map(describe).join(', ')}`,
    faults: [
      ...grown.filter(table => !excepted.includes(table)).map(table => `grows: ${describe(table)}`),
      ...exceptions.filter(row => row.tables.every(table => growth(table) < LEAST_GROWTH))
        .map(row => `no longer needs the exception "${row.reason}": ${row.tables.map(describe)}`),
    ],
  };
}

test('each command and page is measured, or has a reason', async () => {
  assert.deepEqual([...await unmeasuredCommands(), ...unmeasuredPages()], []);
  const names = operations.map(({ name }) => name);
  assert.equal(new Set(names).size, names.length);
  assert.deepEqual(EXCEPTIONS.flatMap(row => row.operations).filter(name => !names.includes(name)), []);
});

test('routine work does not grow with history', async t => {
  // The copies need room below the original's transaction ids and seqs.
  const shop = await openShop(t, { xact: 2n ** 30n, seq: 100_000_000 });
  if (await shop.value("select current_setting('server_version_num')::int < 150000")) {
    return t.skip('PostgreSQL 14 reports the counts of a session some time after its end');
  }
  const endpoints = await deliverOriginal(shop), events = [];
  for (const size of SIZES) events.push(await makeHistory(shop, size));
  const lines = [`${'buffers'.padEnd(68)}   small    large  tables that grow`];
  for (const sort of ['retained', 'kept', 'pruned']) {
    const [small, large] = events.map(counts => counts[sort]);
    assert.ok(small > 500 && large > 9 * small, `${sort} events: ${small} and ${large}`);
    lines.unshift(`${sort} events: ${small} and ${large}`);
  }

  const facts = await factsOf(shop, endpoints);
  const observers = SIZES.map(size => new pg.Client(shop.url('postgres', size.name)).on('error', () => {}));
  for (const observer of observers) await observer.connect(); // they end with the server
  for (const operation of operations) {
    await t.test(operation.name, async () => {
      const { line, faults } = judge(operation.name, await measure(shop, observers, facts, operation));
      lines.push(line.trimEnd());
      assert.ok(faults.length === 0, faults.join('; '));
    });
  }
  for (const line of lines) t.diagnostic(`SHOW ${line}`); // see dev/test_summary.py
});
