// A small shop for one row of findings.mjs or refusals.mjs, and the steps that such a row is made of.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import pg from 'pg';
import { project } from '../../../cli/apply/project.mjs';
import { asEarlierRelease } from '../../../support/earlier.mjs';
import { openReceiver } from '../../../support/receiver.mjs';
import { psql } from '../../../support/world.mjs';

/**
 * A line for a shell if it begins with `rowbell`, or else SQL of the installation's owner. A function gets the site, and
 * what doctor or the refusal has said; it may return a further step.
 * @typedef {string | ((site: Site, said: any) => unknown)} Step
 * @typedef {Awaited<ReturnType<typeof openSite>>} Site
 */

const SAVED = { from: 'orders', columns: ['status'] };
const json = (/** @type {object} */ value) => pg.escapeLiteral(JSON.stringify(value));
export const source = (/** @type {object} */ keys = {}) =>
  `select rowbell.set_type_source('order.saved', ${json({ ...SAVED, ...keys })})`;
export const hook = (/** @type {object} */ keys) => `select rowbell.set_webhook('hook', ${json(keys)})`;
export const table = (/** @type {string} */ name, /** @type {object} */ keys) =>
  `select rowbell.set_published('${name}', ${json(keys)})`;
export const sell = (count = 1) =>
  `select rowbell.record('order.paid', 'orders/1', scope => 'a') from generate_series(1, ${count})`;

const SHOP = `create type state as enum ('open', 'paid');
  create table orders (id int primary key, tenant text default 'a', status state, total int, views int, due timestamp);
  create table lines (id int primary key, order_id int references orders, sku text); create index on lines (order_id);
  create table stars (id int primary key, order_id int references orders);
  select rowbell.publish_table('orders', '{"scope": "tenant", "include": ["status", "total"], "webhook": true}'),
         rowbell.publish_table('lines', '{"include": ["order_id"], "webhook": true}');
  select rowbell.declare_type(t, webhook => true) from unnest('{order.paid,order.saved}'::text[]) t`;

/** @type {(sql: string) => Step} */
export const asSuperuser = sql => site => void psql(site.superuserUrl, sql);
/** Stores what is refused today. @type {(sql: string) => Step} */
export const stored = sql => asSuperuser(asEarlierRelease(`set role you; ${sql}`));
/** The command or statement that a text has, as it is printed there. @type {(pattern: RegExp) => Step} */
export const printed = pattern => (_, said) => {
  const text = typeof said === 'string' ? said : `${said.detail}\n${said.advice}`;
  return pattern.exec(text)?.[1] ?? assert.fail(`no ${pattern} in: ${text}`);
};
/** @type {(status: number) => Step} */
export const answers = status => site => void (site.receiver.status = status);

/** The webhook `hook` gets order.* of the scope `a`. @param {import('node:test').TestContext} t */
export async function openSite(t) {
  /** @type {(() => unknown)[]} */
  const stops = [];
  t.after(async () => {
    for (const stop of stops) await stop();
  });
  const shop = await project(t, SHOP, { prepared: true });
  const receiver = { status: 200, ...await openReceiver(t, () => [receiver.status]) };
  const env = { ...shop.env, ROWBELL_ALLOW_EGRESS: '127.0.0.1/32', ROWBELL_ALLOW_CUSTOMER_EGRESS: '127.0.0.1/32' };
  shop.sql(`select rowbell.add_webhook('hook', '${receiver.url}', '{order.*}', 'a', '{"allow_http": true, "retry": [3600000]}')`);
  const site = {
    ...shop,
    receiver,
    stops,
    /** @param {Step[]} steps @param {unknown} [said] */
    async take(steps, said) {
      for (const step of steps) {
        const line = typeof step === 'function' ? await step(site, said) : step;
        if (typeof line !== 'string') continue;
        if (line.startsWith('rowbell')) await promisify(execFile)('bash', ['-ec', line], { env, cwd: shop.folder });
        else shop.sql(line);
      }
    },
    /** @param {string} program */
    start(program) {
      const child = spawn(`rowbell-${program}`, { env, stdio: 'ignore' }), closed = once(child, 'close');
      stops.push(() => child.kill('SIGKILL') && closed);
      return child;
    },
    /** Runs statements in a superuser's session that stays open. @param {string} sql */
    async hold(sql, url = shop.superuserUrl) {
      const client = new pg.Client(url).on('error', () => {}); // remedies end it
      await client.connect();
      stops.push(() => client.end());
      await client.query(sql);
    },
  };
  return site;
}

/** Starts a relay and a dispatcher. @type {Step} */
export const processes = site => ['relay', 'dispatcher'].forEach(site.start);
