// A small shop for the rows of findings and refusals, and the steps that such a row is made of.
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
export const json = (/** @type {object} */ value) => pg.escapeLiteral(JSON.stringify(value));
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
export const asSuperuser = sql => async site => void await site.superuser(sql);
/** @type {(role: string, sql: string) => Step} */
export const as = (role, sql) => asSuperuser(`set role ${role}; ${sql}`);
/** Stores what is refused today. @type {(sql: string) => Step} */
export const stored = sql => asSuperuser(asEarlierRelease(`set role you; ${sql}`));
/** The command or statement that a text has, as it is printed there. @type {(pattern: RegExp) => Step} */
export const printed = pattern => (_, said) => {
  const text = typeof said === 'string' ? said : `${said.detail}\n${said.advice}`;
  return pattern.exec(text)?.[1] ?? assert.fail(`no ${pattern} in: ${text}`);
};
/** @type {(status: number) => Step} */
export const answers = status => site => void (site.receiver.status = status);

/** Calls a step, and the steps that it returns. @type {(step: unknown, site: object, said: unknown) => Promise<unknown>} */
const lineOf = async (step, site, said) => (typeof step === 'function' ? lineOf(await step(site, said), site, said) : step);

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
    superuser: (/** @type {string} */ sql) => psql(shop.superuserUrl, sql),
    /** Returns what the commands have printed. @param {Step[]} steps @param {unknown} [said] */
    async take(steps, said) {
      let output = '';
      for (const step of steps) {
        const line = await lineOf(step, site, said);
        if (typeof line !== 'string') continue;
        if (line.startsWith('rowbell')) {
          const { stdout, stderr } = await promisify(execFile)('bash', ['-ec', line], { env, cwd: shop.folder });
          output += stdout + stderr;
        } else {
          shop.sql(line);
        }
      }
      return output;
    },
    /** @param {string} program @param {object} [variables] */
    start(program, variables) {
      const child = spawn(`rowbell-${program}`, { env: { ...env, ...variables }, stdio: 'ignore' }), closed = once(child, 'close');
      stops.push(() => child.kill('SIGKILL') && closed);
      return child;
    },
    /** Copies the database. Later commands use the copy. @param {string} name */
    copy(name, { withData = true } = {}) {
      const server = shop.superuserUrl.replace(/\w+$/, 'postgres');
      psql(server, `create database ${name} owner you template ${withData ? env.PGDATABASE : 'template1'}`);
      if (!withData) shop.sh(`pg_dump --schema-only ${shop.superuserUrl} | psql -qX1 ${server.replace(/postgres$/, name)}`);
      stops.push(() => psql(server, `drop database ${name} with (force)`));
      Object.assign(env, { PGDATABASE: name, DATABASE_URL: shop.url.replace(/\w+$/, name) });
    },
    /** Runs statements in a superuser's session that stays open. @param {string} sql */
    async hold(sql, url = shop.superuserUrl) {
      const client = new pg.Client(url).on('error', () => {}); // remedies end it
      await client.connect();
      stops.push(() => client.end());
      await client.query(sql);
      return client;
    },
  };
  return site;
}

/**
 * A site for steps in SQL, which all run in one session. So a row can be a transaction that is rolled back.
 * @param {import('node:test').TestContext} t
 */
export async function openSession(t) {
  const site = await openSite(t), client = new pg.Client(site.superuserUrl);
  const text = ({ message, detail, hint }) => [message, detail, hint].filter(Boolean).join('\n');
  let warnings = '';
  await client.on('notice', notice => (warnings += `${text(notice)}\n`)).connect();
  site.stops.push(() => client.end());
  const session = {
    query: (/** @type {string} */ sql) => client.query(sql),
    superuser: (/** @type {string} */ sql) => client.query(`savepoint step; reset role; ${sql}`).catch(async error => {
      await client.query('rollback to step');
      throw Object.assign(new Error(`${sql}\n${text(error)}`), { stderr: text(error) });
    }),
    /** Returns the warnings. @param {Step[]} steps @param {unknown} [said] */
    async take(steps, said) {
      warnings = '';
      for (const step of steps) {
        const line = await lineOf(step, session, said);
        if (typeof line === 'string') await session.superuser(`set role you; ${line}`);
      }
      return warnings;
    },
  };
  return session;
}

/** Starts a relay and a dispatcher. @type {Step} */
export const processes = site => ['relay', 'dispatcher'].forEach(program => site.start(program));
