// Overlapping random transactions against a model: each event is a committed state of its own tenant, however late it is built.
// dev/test --seed gives other runs.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import pg from 'pg';
import { HANG } from '../../cli/apply/project.mjs';
import { open } from './orders.mjs';

const ROUNDS = 4, STEPS = 110, ORDERS = 5, STORES = 4;
const TABLES = `create sequence numbers;
  create table stores (id int primary key, tenant text, note text);
  create table addresses (id int primary key, street text);
  create table orders (id int primary key, tenant text, store_id int references stores on delete cascade,
                       address_id int references addresses, total int);
  create table lines (id int primary key, order_id int references orders on delete cascade, sku int, note text);
  create table discounts (id int primary key, line_id int references lines on delete cascade, cents int);
  create index on orders (store_id); create index on orders (address_id); create index on lines (order_id); create index on discounts (line_id);
  insert into stores select n, (array['a', 'b'])[1 + n % 2] from generate_series(1, ${STORES}) n`;
const CENTS = 'select coalesce(sum(d.cents + l.sku), 0) from lines l join discounts d on d.line_id = l.id where l.order_id = new.id';
const NEXT = "nextval('numbers')";

const state = scope => `select o.id, ${scope} as scope, o.store_id, jsonb_build_object('total', o.total,
    'addresses', (select jsonb_build_object('street', street) from addresses where id = o.address_id),
    'cents', (${CENTS.replace('new.', 'o.')}),
    'lines', array(select jsonb_build_object('sku', sku, 'discounts',
                            array(select jsonb_build_object('cents', cents) from discounts where line_id = l.id order by id))
                     from lines l where order_id = o.id order by id)) as object
  from orders o join stores s on s.id = o.store_id`;

// Writers of lines lock their order first, except in `early`, whose transaction takes the order away at its end.
function writes(order, other, store) {
  const lock = id => `select from orders where id = ${id} for no key update;`;
  const line = `insert into lines select ${NEXT}, id, ${NEXT} from orders where id = ${order};`;
  const move = `update orders o set tenant = s.tenant, store_id = s.id, total = ${NEXT} from stores s where o.id = ${order} and s.id = ${store};`;
  const create = `insert into addresses values (${order}, ${NEXT}) on conflict (id) do nothing;
    insert into orders select ${order}, tenant, id, ${order}, ${NEXT} from stores where id = ${store}; ${line}`;
  const touch = `update orders set total = ${NEXT} where id = ${order};`;
  return [
    { sql: create }, { sql: create }, { sql: create }, { sql: touch }, { sql: touch }, { sql: touch + line }, { sql: lock(order) + line },
    { sql: `${lock(order)} insert into discounts select ${NEXT}, id, ${NEXT} from lines where order_id = ${order}` },
    { sql: `${lock(order)} update lines set sku = ${NEXT} where order_id = ${order}` },
    { sql: `${lock(order)} delete from lines where id = (select min(id) from lines where order_id = ${order})` },
    { sql: `${lock(order)} ${lock(other)} update lines set order_id = ${other} where order_id = ${order}` },
    { sql: move + line },
    { sql: `${lock(order)} delete from lines where order_id = ${order}; delete from orders where id = ${order};
            delete from addresses where id = ${order}`, address: order },
    { sql: `delete from orders where id = ${order}` },
    { sql: `update stores set tenant = case tenant when 'a' then 'b' else 'a' end where id = ${store}`, store },
    { sql: `delete from stores where id = ${store}`, store, isRare: true },
    { sql: `insert into stores values (${store}, '${'ab'[order % 2]}')` },
    { sql: line, early: order },
  ];
}

async function play(t, byParent) {
  let draws = 0, clock = 0;
  const random = below => createHash('sha256').update(`${process.env.ROWBELL_TEST_SEED ?? 1} ${byParent} ${draws++}`).digest().readUInt32BE() % below;
  const p = await open(t, TABLES, {
    tables: { stores: { scope: 'tenant' }, orders: byParent ? {} : { scope: 'tenant' }, addresses: {}, lines: {}, discounts: {} },
    types: { 'order.saved': { from: 'orders', ...byParent && { scope: 'stores.tenant' }, condition: '$.key != "0"', columns: ['total'],
      join: ['lines.sku', 'lines.discounts.cents', 'addresses.street'], compute: { cents: CENTS } } } });
  const [observer, ...sessions] = await Promise.all(Array.from({ length: 4 }, async () => {
    const client = new pg.Client(p.env.DATABASE_URL);
    client.on('error', () => {});
    await client.connect();
    await client.query("set lock_timeout = '20ms'");
    return { client, writer: null };
  }));
  t.after(() => Promise.all([observer, ...sessions].map(({ client }) => client.end())));
  const look = async () => new Map((await observer.client.query(state(byParent ? 's.tenant' : 'o.tenant'))).rows.map(row => [row.id, row]));
  const expected = new Map(), commits = [], passes = [], counts = { events: 0, omitted: 0, doubted: 0 };
  let before = await look();

  const attempt = async ({ client }, sql) => {
    try {
      return [await client.query(`savepoint step; ${sql}`)].flat().at(-1);
    } catch (error) {
      assert.match(error.code, /^(23|55P03)/, error.message);
      await client.query('rollback to step');
      return null;
    }
  };
  const end = async session => {
    const { writer } = session;
    session.writer = null;
    for (const order of writer.early) {
      const gone = await attempt(session, `update addresses set street = ${NEXT} where id = ${order};
        update orders o set tenant = s.tenant, store_id = s.id, total = ${NEXT} from stores s, stores was
         where o.id = ${order} and was.id = o.store_id and s.tenant <> ${byParent ? 'was' : 'o'}.tenant`);
      if (!gone?.rowCount || writer.steps > 1) return session.client.query('rollback');
      writer.addresses.add(order);
    }
    await session.client.query('set local lock_timeout = 0; commit');
    const after = await look();
    commits.push(Object.assign(writer, { ended: ++clock }));
    for (const key of new Set([...before.keys(), ...after.keys()])) {
      const was = before.get(key), now = after.get(key);
      if (was?.object.total === now?.object.total) continue;
      const stays = was && now && (was.scope === now.scope || byParent && was.store_id === now.store_id);
      for (const [op, row] of stays ? [['update', now]] : [['delete', was], ['create', now]]) {
        if (row) expected.set(`${op} ${row.object.total}`, { ...row, writer, stores: [was?.store_id, now?.store_id] });
      }
    }
    before = after;
  };
  const relayed = (from, to) => passes.some(time => from.ended < time && time < to.began);

  for (let round = 0; round < ROUNDS; round++) {
    for (let step = 0; step < STEPS; step++) {
      const session = sessions[random(sessions.length)], choice = random(100);
      if (choice < 2 * round) {   // the first round is one backlog
        p.sh('rowbell-relay --once');
        passes.push(++clock);
        if (choice % 2) p.sql(`set rowbell.index_turn = '1 h'; select rowbell.build_next(id, 7, 0) from rowbell.subscriptions where kind = 'builder'`);
      } else if (choice < 10) {
        await observer.client.query(`begin; set local lock_timeout = 0; set local rowbell.capture = 'off'; ${['stores', 'lines'].map(table =>
          `update ${table} set note = ${NEXT} where id in (select id from ${table} for no key update skip locked);`).join('')} commit`);
      } else if (session.writer && choice < 55) {
        await end(session);
      } else {
        const choices = writes(1 + random(ORDERS), 1 + random(ORDERS), 1 + random(STORES)), write = choices[random(choices.length)];
        if (write.isRare && random(2)) continue;
        if (!session.writer) await session.client.query('begin');
        session.writer ??= { began: ++clock, steps: 0, early: new Set(), stores: new Set(), addresses: new Set() };
        if (!await attempt(session, write.sql)) continue;
        session.writer.steps++;
        for (const [set, id] of [['early', write.early], ['stores', write.store], ['addresses', write.address]]) if (id) session.writer[set].add(id);
      }
    }
    for (const session of sessions) if (session.writer) await end(session);
    const stop = p.start();
    for (const { op, key, scope, object, omitted = [] } of await p.got()) {
      const name = `${op} ${object.total}`, event = expected.get(name), what = `round ${round}: ${name} of order ${key}`;
      assert.ok(event, `${what} was never committed`);
      expected.delete(name);
      const wanted = { ...event.object };
      if (omitted.includes('addresses') && commits.some(later => later.ended >= event.writer.ended && later.addresses.has(event.id))) {
        delete wanted.addresses;
        counts.omitted++;
      }
      assert.deepEqual([Number(key), scope, object], [event.id, event.scope, wanted], what);
      counts.events++;
    }
    await stop();
    passes.push(++clock);
    for (const [name, { writer, stores }] of expected) {
      assert.ok(byParent && commits.some(other => other !== writer && stores.some(id => other.stores.has(id))
                                                  && !relayed(other, writer) && !relayed(writer, other)), `round ${round}: ${name} is lost`);
      counts.doubted++;
    }
    assert.equal(p.poisoned() === '', expected.size === 0, p.poisoned());
    expected.clear();
    p.sql('delete from rowbell.jobs_waiting');
  }
  t.diagnostic(JSON.stringify(counts));
  assert.ok(counts.events > 4 * ROUNDS, JSON.stringify(counts));
}

test('a model of overlapping transactions: roots with a scope', HANG, t => play(t, false));
test('a model of overlapping transactions: roots with the scope of their parent', HANG, t => play(t, true));
