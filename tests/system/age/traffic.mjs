// What the processes and the application do all day. No dispatcher is the housekeeper here; chores.mjs has its work.
import assert from 'node:assert/strict';
import { captures, readSources, until } from '../../release/surface/build.mjs';
import { PROCESSES, readStream } from '../../release/upgrade/installation.mjs';
import { newOrder } from './world.mjs';

const rules = readSources(['common/rules'], /(locks|shards)\.h$/);
const constant = name => Number(captures(rules, new RegExp(`#define ${name} (\\w+)`, 'g'))[0]);
const COMMITS = 20;
const PAUSED = "(select id from rowbell.subscriptions where customer = 'paused')";

// An idle relay does not poll, or its buffers would depend on the speed of the machine. Both sizes fill the ring.
const FLAGS = { relay: ['--poll', '0s'], gateway: ['--ring', '2000'] };

// Starts processes, and calls `use` with their addresses when they are ready. A dispatcher gets the paused endpoint's
// shard only on request, because it then goes through that endpoint's jobs in the background.
const withProcesses = (shop, names, use, { servesPaused = false } = {}) => shop.session(async session => {
  await session.query(`select pg_advisory_lock(${constant('LOCK_HOUSEKEEPER')}, 0);
    select pg_advisory_lock(${constant('LOCK_SHARD')}, ${PAUSED} % ${constant('SHARD_COUNT')}) where not ${servesPaused}`);
  const addresses = {};
  for (const name of names) {
    const logged = shop.log.length;
    addresses[name] = await shop.start(name, ...FLAGS[name] ?? []);
    const admin = `http://${/\badmin=(\S+)/.exec(shop.log.slice(logged))[1]}`;
    await until(`the ${name} to be ready`, async () => (await fetch(`${admin}/readyz`)).ok);
    assert.match(await (await fetch(`${admin}/metrics`)).text(), /^rowbell_/m);
  }
  const result = await use?.(addresses, session);
  assert.deepEqual(await shop.stop(), names.map(() => 0));
  return result;
});

// Delivers what earlier operations have queued.
const catchUp = ({ shop }) => withProcesses(shop, PROCESSES, () => shop.untilDelivered().then(() => shop.work()));

// Commits a paid order of the busy customer, and returns its id and its receipt.
async function sell(session) {
  const [{ id }] = (await session.query("select nextval('orders_id_seq') as id")).rows;
  const results = await session.query(`${newOrder(id, 'busy')}; update orders set status = 'paid' where id = ${id};
    select rowbell.receipt()`);
  return { id, receipt: results.at(-1).rows[0].receipt };
}

async function sellAndDeliver({ shop }) {
  const sale = await shop.session(sell);
  await withProcesses(shop, PROCESSES, () => shop.untilDelivered());
  return sale;
}

// A receipt reads the 200 events before its own, and those of the last second. These ones are older, and are too large
// for the gaps in old pages, so they cost the same in both sizes.
async function receiptOfSale({ shop }) {
  await shop.sql('app', `insert into rowbell.events (occurred_at, fanned_out_at, fanout, type_id, data)
    select now() - interval '2 seconds', now(), '{}', t.id, jsonb_build_object('note', repeat('x', 300))
      from rowbell.event_types t, generate_series(1, 200) where t.type = 'refund.made'`);
  return (await sellAndDeliver({ shop })).receipt;
}

// Connects to the stream after an entry, and reads until the next one.
const resume = entry => ({
  prepare: ({ shop }) => shop.value(`select position from rowbell.stream_log where ${entry} order by position desc offset 5 limit 1`),
  run: ({ shop, prepared }) => withProcesses(shop, ['gateway'], ({ gateway }) =>
    readStream(gateway, { 'last-event-id': prepared }, messages => messages.some(({ id }) => id && id !== prepared), 'orders')),
});

export const traffic = [
  ...[...PROCESSES, 'portal'].map(name => ({
    name: `the start and the metrics of a ${name}`,
    prepare: catchUp,
    run: ({ shop }) => withProcesses(shop, [name]),
  })),
  {
    name: 'a dispatcher takes over a paused endpoint',
    prepare: ({ shop }) => shop.value(`update rowbell.jobs_waiting set state = 'waiting', run_at = now() + interval '1 day'
      where subscription_id = ${PAUSED}
        and event_seq = (select max(event_seq) from rowbell.jobs_waiting where subscription_id = ${PAUSED})
      returning event_seq`),
    run: ({ shop, prepared }) => withProcesses(shop, ['dispatcher'], (_, session) => until('its last retry to be held',
      async () => (await session.query(`select from rowbell.jobs_waiting
        where subscription_id = ${PAUSED} and event_seq = ${prepared} and state = 'held'`)).rowCount), { servesPaused: true }),
  },
  { name: 'a commit', run: ({ shop }) => shop.session(sell) },
  {
    name: `${COMMITS} commits with their deliveries`,
    prepare: catchUp,
    run: ({ shop }) => withProcesses(shop, PROCESSES, async (_, session) => {
      for (let i = 0; i < COMMITS; i++) {
        const seen = shop.received.length, { id } = await sell(session);
        await until('the webhooks of an order', () => ['orders.create', 'order.paid', 'order.changed', 'order.synced']
          .every(type => shop.received.slice(seen).some(body => body.type === type && body.subject === `orders/${id}`)));
      }
    }),
  },
  {
    name: 'a worker fetches and completes',
    prepare: async given => [await catchUp(given), await sellAndDeliver(given)],
    run: async ({ shop }) => assert.equal((await shop.work()).length, 1),
  },
  {
    name: 'a receipt in SQL',
    prepare: receiptOfSale,
    run: async ({ shop, prepared }) => assert.ok(await shop.value(`select rowbell.wait('${prepared}', 'index')`)),
  },
  {
    name: 'a receipt at the gateway',
    prepare: receiptOfSale,
    run: ({ shop, prepared }) => withProcesses(shop, ['gateway'], async ({ gateway }) => {
      assert.ok((await (await fetch(`http://${gateway}/receipts/${prepared}`)).json()).indexed);
    }),
  },
  { name: 'a browser resumes', ...resume("name = 'orders'") },
  { name: 'a browser resumes after a day', ...resume("name = 'orders' and appended_at < now() - interval '1 day'") },
  ...['status', 'subscription_health', "subscription_health where customer like 'other%'"].map(view => ({
    name: `select from ${view}`,
    run: async ({ shop }) => assert.ok((await shop.sql('app', `select * from rowbell.${view}`)).length > 0),
  })),
];
