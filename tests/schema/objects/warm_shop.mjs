// A shop whose tables, type, webhooks, relay and dispatcher each have a role of their own, with few rights.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import pg from 'pg';
import { psql, serverFor, until, world } from '../../support/world.mjs';
import { openReceiver } from '../../support/receiver.mjs';

/** @typedef {{ id: string, path: string, data: any }} Delivery */

psql(`${(await serverFor({ roles: true })).superuser}/postgres`, `
  create role shop in role rowbell_trusted; create role stranger; create role readers;
  create role typer in role rowbell_record, readers; create role partner in role rowbell_subscribe, readers;
  create role relay login password '${process.env.ROWBELL_TEST_PASSWORD}' in role rowbell_relay;
  create role dispatcher login password '${process.env.ROWBELL_TEST_PASSWORD}' in role rowbell_dispatcher, readers`);

const FLAGS = { relay: [], dispatcher: ['--allow-egress', '127.0.0.1'] };

/** Returns the SQL that gives the type its source, with these keys changed. */
export const source = (keys = {}) => `set role typer; select rowbell.set_type_source('order.paid', '${JSON.stringify(
  { from: 'orders', columns: ['total'], join: ['lines.sku'], condition: '$.new.total > 0', ...keys })}'); reset role;`;

/**
 * The webhooks `a` and `b` get the objects of these tenants.
 * @param {import('node:test').TestContext} t
 * @param {string} tables SQL that creates and publishes `orders` and `lines`
 * @param {object} [keys] of the type's source
 */
export async function openShop(t, tables, keys) {
  const shop = await openTables(t, `${tables}; set role typer;
    select rowbell.declare_type('order.paid', webhook => true); ${source(keys)}`);
  for (const tenant of 'ab') await shop.addWebhook(tenant, 'order.paid', tenant);
  return shop;
}

/**
 * The same without a type or a webhook.
 * @param {import('node:test').TestContext} t
 * @param {string} tables SQL that begins as the owner of the tables
 */
export async function openTables(t, tables) {
  /** @type {Delivery[]} */
  const deliveries = [];
  const receiver = await openReceiver(t, ({ path, body }) => void deliveries.push({ ...JSON.parse(body), path: path.slice(1) }));
  /** @type {(() => unknown)[]} */
  const ends = [];
  t.after(() => Promise.all(ends.map(end => end())));
  const database = await world(t, `select rowbell.set_stream(false);
    grant create on schema public to shop; alter default privileges for role shop grant select on tables to readers;
    set role shop; ${tables}`, [], { prepared: true, bySuperuser: true });

  async function connect() {
    const client = new pg.Client(database.superuserUrl);
    await client.connect();
    ends.push(() => client.end());
    return async (/** @type {string} */ statements) => /** @type {any[]} */ ((await client.query(statements)).rows);
  }
  const sql = await connect();
  let lastKey = 0;
  const shop = {
    sql,
    connect,
    sh: database.sh,
    /** @type {(what: string, query: string) => Promise<void>} */
    untilNone: (what, query) => until(what, async () => (await sql(query)).length === 0),
    /** @type {(name: string, type: string, tenant: string, options?: object) => Promise<unknown>} */
    addWebhook: (name, type, tenant, options) => sql(`set role partner;
      select rowbell.add_webhook('${name}', '${receiver.url}/${name}', '{${type}}', '${tenant}',
                                 '${JSON.stringify({ allow_http: true, context: true, ...options })}'); reset role`),
    deliveries,

    /** Starts a process, and returns the function that kills it. @param {keyof FLAGS} program */
    start(program) {
      const url = Object.assign(new URL(database.url), { username: program, password: 'x' });
      const child = spawn(`rowbell-${program}`, ['--database-url', url.href, '--pace', '2ms', ...FLAGS[program]],
        { env: database.env, stdio: 'ignore' });
      const exited = once(child, 'exit'), kill = () => child.kill('SIGKILL') && exited;
      ends.push(kill);
      return kill;
    },

    /** Waits until all work is done or poisoned. Returns what has arrived since the last call. */
    async settled() {
      await shop.untilNone('all work is done', `select from rowbell.events where fanned_out_at is null
        union all select from rowbell.job_states where state not in ('poisoned', 'cancelled')`);
      return deliveries.splice(0);
    },

    /** Returns the last error of each poisoned job, after the name of its subscription. */
    async poisoned() {
      return (await sql(`select s.name || ': ' || coalesce((
          select a.error from rowbell.attempts a where (a.subscription_id, a.event_seq) = (w.subscription_id, w.event_seq)
           order by a.started_at desc limit 1), w.last_class) as line
        from rowbell.jobs_waiting w join rowbell.subscriptions s on s.id = w.subscription_id
        where w.state = 'poisoned' order by 1`)).map(({ line }) => String(line));
    },

    /** Asserts that exactly this data arrives at each webhook, and that no job is poisoned. @param {object} expected */
    async gets(expected) {
      const arrived = byWebhook(await shop.settled());
      assert.deepEqual(await shop.poisoned(), []);
      assert.deepEqual(arrived, expected);
    },

    /** Inserts an order, gives it a line and pays it, in one transaction. Returns its key. */
    async order(key = String(++lastKey)) {
      const id = `$key$${key}$key$`;
      await sql(`insert into orders (id) values (${id}); insert into lines (order_id) values (${id});
                 update orders set status = 'paid', total = 4.5 where id = ${id}`);
      return key;
    },
  };
  return shop;
}

/** Returns the data of each webhook's events without their versions, by key and version. @param {Delivery[]} deliveries */
export function byWebhook(deliveries) {
  /** @type {Record<string, object[]>} */
  const lists = {};
  const events = [...new Map(deliveries.map(delivery => [delivery.path + delivery.id, delivery])).values()];
  events.sort(({ data: a }, { data: b }) => Number(a.key) - Number(b.key) || (a.version < b.version ? -1 : 1));
  for (const { path, data: { version, ...data } } of events) {
    assert.ok(version);
    (lists[path] ??= []).push(data);
  }
  return lists;
}
