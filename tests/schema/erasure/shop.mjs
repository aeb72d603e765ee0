// A shop that stores its customers' values in every way. Each value is a mark such as MARK-acme-email, and each
// receiver echoes what it gets. The login only owns its database.
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import pg from 'pg';
import { until, world } from '../../support/world.mjs';
import { openReceiver } from '../../support/receiver.mjs';

const TABLES = `create table orders (id int primary key, tenant text, email text);
  create table lines (id int primary key, order_id int references orders on delete cascade, note text, sku text default 'anvil');
  create index on lines (order_id);
  select rowbell.publish_table('orders', '{"scope": "tenant", "include": ["email"], "net": true, "context": true}'),
         rowbell.publish_table('lines', '{"include": ["order_id", "note"]}'),
         rowbell.declare_type(t, webhook => true) from unnest('{order.saved,order.tracked,mail.sent}'::text[]) as t;
  select rowbell.set_type_source('order.saved', '{"from": "orders", "columns": ["email"], "join": ["lines.sku"]}'),
         rowbell.set_type_source('order.tracked', '{"from": "orders", "columns": ["email"], "track": true}'),
         rowbell.add_index('search', '{orders.*}', options => '{"target": "postgres", "columns": ["email"]}'),
         rowbell.add_worker('mailer', '{mail.sent}', options => '{"retry": [3600000]}')`;

// The other sorts of types. Comments take the scope of their order, and all tenants share the couriers.
const PEOPLE = `create table users (id int primary key, tenant text, email text, logins int);
  create table couriers (id int primary key, name text);
  create table visits (id int primary key, tenant text, user_id int references users on delete cascade, courier_id int references couriers);
  create table comments (id int primary key, order_id int references orders on delete cascade, words text, stars int);
  create index on visits (user_id); create index on visits (courier_id); create index on comments (order_id)`;
export const PEOPLE_FILE = `
tables:
  users: {scope: tenant, include: [email]}
  visits: {scope: tenant}
  couriers: {}
  comments: {context: true}
types:
  user.changed: {webhook: true, from: users, track: true, columns: [email]}
  user.saved: {webhook: true, from: users, columns: [email]}
  visit.changed: {webhook: true, from: visits, track: true, columns: [id], join: [users.email, couriers.name]}
  visit.joined: {webhook: true, from: visits, columns: [id], join: [users.email]}
  visit.computed: {webhook: true, from: visits, columns: [id], compute: {who: select email from users where id = new.user_id}}
  visit.plain: {webhook: true, from: visits, columns: [id]}
  comment.saved: {webhook: true, from: comments, scope: orders.tenant, columns: [words, stars]}
`;

const SHARED_BYTES = 300; // a batch's answer of this length is stored once

export async function openShop(t, { roles = false } = {}) {
  const requests = [], held = [], ends = [];
  const statuses = {};   // by webhook; 0 keeps the request open
  const receiver = await openReceiver(t, async ({ path, body }) => {
    const name = path.slice(1);
    requests.push({ name, body, status: statuses[name] });
    const status = statuses[name] === 0 ? await new Promise(resolve => held.push(resolve)) : statuses[name];
    return [status, {}, body.match(/MARK-[\w@-]+/g)?.join(' ').padEnd(SHARED_BYTES)];
  });
  t.after(() => Promise.all(ends.map(end => end())));
  const database = await world(t, TABLES, [], { roles, prepared: true });

  async function connect() {
    const client = new pg.Client(database.url);
    await client.connect();
    ends.push(() => client.end());
    return async statements => (await client.query({ text: statements, rowMode: 'array' })).rows;
  }
  const sql = await connect();
  const column = async query => (await sql(query)).map(([value]) => value);
  const run = (...words) => spawnSync('rowbell', words, { env: database.env, encoding: 'utf8' });
  const shop = {
    ...database, sql, column, connect, run, requests, statuses, held,

    addWebhook: (name, types, scope, options) => sql(`select rowbell.add_webhook('${name}',
      '${receiver.url}/${name}', '{${types}}', ${scope ? `'${scope}'` : 'null'},
      '${JSON.stringify({ allow_http: true, statuses: { 400: 'reject' }, ...options })}', all_scopes => ${!scope})`),

    apply(file) {
      const folder = mkdtempSync(`${tmpdir()}/rowbell-erasure-`);
      t.after(() => rmSync(folder, { recursive: true }));
      writeFileSync(`${folder}/rowbell.yaml`, file);
      database.sh(`cd ${folder}; rowbell apply`);
    },

    async addPeople() {
      await sql(PEOPLE);
      shop.apply(PEOPLE_FILE);
    },

    // Starts a relay and a dispatcher, and returns the function that stops them.
    start() {
      const stops = [['rowbell-relay'], ['rowbell-dispatcher', '--allow-egress', '127.0.0.1']].map(([program, ...flags]) => {
        const child = spawn(program, flags, { env: database.env, stdio: 'ignore' }), exited = once(child, 'exit');
        return () => child.kill() && exited;
      });
      ends.push(...stops);
      return () => Promise.all(stops.map(stop => stop()));
    },

    // Waits until only the jobs of workers, and those that need a person, are left.
    settled: minutes => until('all is delivered', async () => (await sql(`
      select from rowbell.events where fanned_out_at is null and poisoned_at is null
      union all select from rowbell.backfills
      union all select from rowbell.job_states j join rowbell.subscriptions s on s.id = j.subscription_id
                 where s.kind <> 'worker' and s.state = 'active' and j.state in ('ready', 'running', 'waiting')`)).length === 0, minutes),

    // One transaction saves an order twice, gives it a line, and records a mail.
    order: (id, tenant) => sql(`begin; set local rowbell.context = '{"by": "MARK-${tenant}-context"}';
      insert into orders values (${id}, '${tenant}', 'MARK-${tenant}-draft');
      update orders set email = 'MARK-${tenant}-email-${id}' where id = ${id};
      select rowbell.record('mail.sent', 'orders/${id}', '{"to": "MARK-${tenant}-mail-${id}"}', '${tenant}');
      set local rowbell.context = ''; insert into lines values (${id}, ${id}, 'MARK-${tenant}-note'); commit`),

    // Returns the result of a command that must succeed.
    erase(...flags) {
      const { status, stdout, stderr } = run('event', 'erase', '--json', '--yes', ...flags);
      assert.equal(status, 0, stderr);
      return JSON.parse(stdout);
    },

    // The same for the events that have one of these lines.
    eraseText(input, ...flags) {
      const { status, stdout, stderr } = spawnSync('rowbell', ['event', 'erase', '--json', '--yes', '--text-file', '-', ...flags],
        { env: database.env, encoding: 'utf8', input });
      assert.equal(status, 0, stderr);
      return JSON.parse(stdout);
    },

    // Returns the tables of a dump that have marks with this beginning, each with its marks.
    dumped(prefix) {
      const dump = spawnSync('pg_dump', ['--data-only', '--schema=rowbell', database.url], { encoding: 'utf8', maxBuffer: 1e8 });
      assert.equal(dump.status, 0, dump.stderr);
      return Object.fromEntries([...dump.stdout.matchAll(/^COPY rowbell\.(\w+).*?^\\\.$/gms)]
        .map(([rows, table]) => [table, rows.match(new RegExp(`MARK-${prefix}[\\w-]*`, 'g'))?.sort()])
        .filter(([, marks]) => marks));
    },
  };
  return shop;
}

export const namesOf = ({ remains }) => Object.fromEntries(remains.filter(place => place.names).map(place => [place.kind, place.names]));

// Checks that a command says this, and changes no mark.
export function refused(shop, words, status, message, input = '') {
  const before = shop.dumped(''), result = spawnSync('rowbell', ['event', 'erase', ...words], { env: shop.env, encoding: 'utf8', input });
  assert.match(result.stderr, message);
  assert.equal(result.status, status);
  assert.deepEqual(shop.dumped(''), before);
}
