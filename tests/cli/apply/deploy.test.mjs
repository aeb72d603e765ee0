// plan is a gate for apply, and a deploy or its rollback loses and doubles no event.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import { psql, server } from '../../support/world.mjs';
import { LONG } from '../../support/long.mjs';
import { HANG, project, summary } from './project.mjs';

/** @typedef {Awaited<ReturnType<typeof project>>} Project */
const SLOW = { ...HANG, ...LONG };
const SHOP = `create table orders (id int primary key, status text, gone date); create table log (line text);
              create table items (id int primary key, order_id int references orders, title text)`;
const JOIN = 'search: {kind: index, target: postgres, types: orders.*, join: items.title}';
const HOOK = `kind: webhook, url: 'https://127.0.0.1:1/'`;
const STATE = `select rowbell.export(), (select count(*) from rowbell.events),
  (select last_value from rowbell.event_types_id_seq), (select is_called from rowbell.published_id_seq)`;

/** @param {string} tables @param {string[]} subscriptions */
const file = (tables, ...subscriptions) => `tables: {${tables}}\nsubscriptions: {${subscriptions.join(', ')}}`;
/** @param {string} text */
const warnings = text => [...new Set(text.split('\n').filter(line => line && !line.includes('to make:')))];

/** @param {import('node:test').TestContext} t @param {Project} p */
async function connect(t, p) {
  const client = new pg.Client(p.url);
  client.on('error', () => {}); // the database is dropped first
  await client.connect();
  t.after(() => client.end());
  return client;
}

/** Runs a relay, and returns the rows that have a job, with its state. @param {Project} p */
function jobs(p) {
  p.sh('rowbell-relay --once');
  return p.sql(`select string_agg(concat_ws(' ', s.name, e.subject, j.state), ', ' order by e.seq)
    from rowbell.job_states j join rowbell.events e on e.seq = j.event_seq
    join rowbell.subscriptions s on s.id = j.subscription_id where s.kind <> 'sse' and e.key is not null`);
}

test('deploy: plan has the errors and warnings of apply, locks no table and leaves nothing', HANG, async t => {
  const p = await project(t, SHOP), holder = await connect(t, p), before = p.sql(STATE);
  await holder.query('begin; lock table orders, items, log');
  await holder.query(`select rowbell.add_worker('customer', '{*}')`);
  p.write(file('orders: , items: {webhook: no}, log: ', JOIN, `a: {${HOOK}, types: items.create}`,
    'b: {kind: worker, types: orders.*, include: status}', 'c: {kind: worker, types: log.*, backfill: true}'));
  for (const command of ['plan', 'apply']) {
    const { error } = await p.exits(2, command);
    for (const expected of [/search: .*in rowbell.yaml \(name: 'default'\), give table public.items `include: \[order_id]`/,
      /a: .*may not leave/, /b: .*includes the column status.*its entry/, /c: .*no published table with a key/]) {
      assert.match(error, expected);
    }
  }
  p.write(file('orders: {include: status}, items: {include: order_id}, log: ', JOIN,
    'a: {kind: worker, types: orders.insert}', `b: {kind: worker, types: orders.*, condition: '$.new.staus == "a"'}`));
  for (const command of ['plan', 'apply']) assert.match((await p.exits(2, command)).error, /a: .*did you mean.*b: .*staus/s);
  p.write(file('orders: {include: status}, items: {include: order_id}, log: ', JOIN));
  const planned = warnings((await p.exits(5, 'plan')).error);
  await holder.query('rollback');
  assert.equal(p.sql(STATE), before);
  assert.match(planned.join(), /no primary key.*create index/);
  assert.deepEqual(warnings((await p.exits(0, 'apply')).error), planned);
});

test('deploy: plan says what it could not try out', SLOW, async t => {
  const p = await project(t, SHOP), holder = await connect(t, p);
  await p.apply(file('', 'a: {kind: worker, types: "*"}'));
  p.write(file('', 'a: {kind: worker, types: orders.*}'));
  await holder.query(`begin; select rowbell.set_subscription_state('a', 'paused')`);
  assert.match((await p.exits(5, 'plan')).error, /1 of 1 steps were not tried out, because another transaction/);
  p.env.PGOPTIONS = '-c default_transaction_read_only=on';
  assert.match((await p.exits(5, 'plan')).error, /not tried out, because the transaction is read-only/);
});

test('deploy: a rehearsal has the rights of its caller, and an operator may review', SLOW, async t => {
  const p = await project(t, SHOP);
  psql(`${server}/postgres`, `create role reviewer in role rowbell_operator;
    create role recorder in role rowbell_record, rowbell_publish; grant reviewer, recorder to you`);
  assert.throws(() => p.sql(`set role recorder;
    select rowbell.plan('{"subscriptions": {"a": {"kind": "worker", "types": ["*"], "scope": "t"}}}')`), /add_worker/);
  assert.throws(() => p.sql(`set role recorder; select set_config('rowbell.rehearsal', rowbell.caller_ticket(), false),
    rowbell.publish_as('orders', '{}', false)`), /must be owner/);
  p.env.PGOPTIONS = '-c role=reviewer';
  const asking = (/** @type {string} */ type) =>
    `types: {a.b: }\n${file('orders: , items: {include: order_id}', JOIN, `a: {kind: worker, types: ${type}}`)}`;
  p.write(asking('orders.new'));
  assert.match((await p.exits(2, 'plan')).error, /did you mean orders.create/);
  p.write(asking('orders.create'));
  assert.match((await p.exits(5, 'plan')).out, /reviewer cannot apply or fully check this/);
  assert.equal((await p.exits(2, 'apply')).out, '');
  // No login could apply this one.
  p.write(`types: {a.b: }\n${file('', 'a: {kind: webhook, url: "https://127.0.0.1:1/", types: a.b}')}`);
  assert.match((await p.exits(2, 'plan')).error, /subscription a: events of type 'a.b' may not leave/);
});

test('deploy: sealed: alone is refused as a secret', SLOW, async t => {
  const client = await connect(t, await project(t));
  const call = (/** @type {string} */ name, /** @type {object} */ keys) => client.query(`select rowbell.${name}($1)`,
    [{ subscriptions: { a: { kind: 'webhook', url: 'https://127.0.0.1:1/', types: ['*'], ...keys } } }]);
  for (const name of ['plan', 'apply']) await assert.rejects(call(name, { secret: 'sealed:' }), /sealed/);
  const pair = { client_key: 'sealed:', client_certificate: '-----BEGIN CERTIFICATE-----' };
  for (const name of ['plan', 'apply']) await assert.rejects(call(name, pair), /sealed/);
});

test('deploy: a renamed table loses no event, forth and back', HANG, async t => {
  const p = await project(t, SHOP), writer = await connect(t, p);
  const deploy = (/** @type {string} */ name) => p.apply(file(`orders: {name: ${name}, include: status}`,
    `a: {kind: worker, types: ${name}.create, condition: '$.new.status == "paid"'}`));
  await deploy('orders');
  await writer.query(`begin; insert into orders values (1, 'paid'), (9, 'open')`);
  assert.doesNotMatch(JSON.stringify(await deploy('sales')), /no more/);
  await writer.query(`commit; insert into orders values (2, 'paid')`);
  assert.equal(jobs(p), 'a orders/1 ready, a sales/2 ready');
  await writer.query(`insert into orders values (3, 'paid')`);
  await deploy('orders');
  assert.equal(jobs(p), 'a orders/1 ready, a sales/2 ready, a sales/3 ready');
  p.sql(`select rowbell.set_published('orders', '{"name": "sales"}'); insert into orders values (4, 'paid')`);
  assert.doesNotMatch(jobs(p), /4/, 'the route that was kept ends when its name is in use again');
});

test('deploy: a table and its subscriptions change together, or not at all', SLOW, async t => {
  const p = await project(t, SHOP), holder = await connect(t, p);
  await p.apply(file('orders: ', 'a: {kind: worker, types: orders.*}', 'z: {kind: worker, types: orders.*}'));
  const before = p.sql('select rowbell.export()');
  p.write(file('orders: {name: sales, include: status}',
    'a: {kind: worker, types: sales.*, include: status}', 'b: {kind: worker, types: sales.*}'));
  for (const statement of ['insert into orders values (1)', `select rowbell.set_subscription_state('z', 'paused')`]) {
    await holder.query(`begin; ${statement}`);
    assert.match((await p.exits(1, 'apply', '--prune')).out, /^0 changes made/);
    await holder.query('rollback');
    assert.equal(p.sql('select rowbell.export()'), before);
  }
  assert.match((await p.exits(0, 'apply', '--prune')).out, /1 subscription gets no more[^]*4 changes made/);
  assert.deepEqual(await p.plan('--prune'), []);

  // In SQL too, a subscription that follows its table is not warned of.
  let said = '';
  holder.on('notice', notice => { said += `${notice.message}\n`; });
  await holder.query('select rowbell.apply($1)', [{ tables: { orders: { include: ['status'] } },
    subscriptions: { a: { kind: 'worker', types: ['orders.*'] }, b: { kind: 'worker', types: ['sales.*'] } } }]);
  assert.deepEqual(said.match(/get no more events.*/g), ['get no more events of table public.orders: b']);
});

test('deploy: going back undoes a rename', SLOW, async t => {
  const p = await project(t, SHOP);
  const hook = (/** @type {string} */ name, keys = '') => `${name}: {${HOOK}, types: orders.*, ${keys}}`;
  const all = () => p.sql(`select name, id, secrets from rowbell.subscriptions where kind <> 'sse' order by name`);
  await p.apply(file('orders: ', hook('erp'), 'mail: {kind: worker, types: orders.*}'));
  const first = all();
  for (const flags of [[], ['--prune']]) {
    await p.apply(file('orders: ', hook('billing', 'renamed_from: erp').replace(':1/', ':1/new'),
      'post: {kind: worker, types: orders.create, renamed_from: mail}'));
    await p.apply(file('orders: ', hook('erp'), 'mail: {kind: worker, types: orders.*}'), ...flags);
    assert.equal(all(), first);
  }
  await p.apply(file('orders: ', hook('crm')), '--prune');
  await p.apply(file('orders: ', hook('erp')));
  assert.match(all(), /^erp.*$/, 'also one without renamed_from');
  await p.apply(file('orders: ', hook('crm'), hook('erp')));
  assert.match(all(), /^crm.*\nerp.*$/, 'a file may have both names');
  assert.match((await p.apply(file('orders: ', hook('erp')))).out, /^stop subscription crm/);
});

test('deploy: prune forgets dropped tables, and none that has taken their name', SLOW, async t => {
  const p = await project(t, [...'abcde'].map(name => `create table ${name} (id int primary key);`).join(''));
  await p.apply('tables: {a: , b: , c: , d: , e: }');
  p.sql('drop table a, b, c, e; create table b (); alter table d rename to c');
  assert.equal(p.sql(`select name from rowbell.apply('{"tables": {"e": {"remove": true}}}')`), 'public.e');
  p.write('tables: {c: {name: d}}');
  assert.deepEqual(summary(await p.plan()).filter(step => step.startsWith('keep')),
    ['keep table dropped public.c', 'keep table public.a', 'keep table public.b']);
  await p.exits(0, 'apply', '--prune');
  assert.equal(p.sql('select name, relation from rowbell.published_tables()'), 'd|c');
  assert.equal(p.sql(`select count(*) from pg_proc where proname ~ '^capture_[0-9]+_insert$'`), '1');
});

test('deploy: doctor\'s remedy for an object of a file is a change of the file', SLOW, async t => {
  const p = await project(t, SHOP);
  const tables = 'orders: {soft_delete: gone}, log: , items: ';
  await p.apply(file(`${tables}{include: order_id}`, JOIN));
  await p.apply(file(`${tables}{watch: [title, order_id]}`, JOIN));
  p.sql('drop table log; alter table orders alter gone set not null');
  const findings = () => p.sql('select detail, remedy, advice from rowbell.doctor()');
  for (const expected of [/rowbell apply --prune\|First change rowbell.yaml \(name: 'default'\): take the table out/,
    /rowbell apply\|.*public.orders {"soft_delete": null}/, /give table public.items `include: \[order_id]`/]) {
    assert.match(findings(), expected);
  }
  p.sql('alter table items rename title to label');
  assert.match(findings(), /rowbell apply\|.*public.items its present columns.*label/);
  p.sql('delete from rowbell.managed');
  assert.doesNotMatch(findings(), /rowbell.yaml/);
});

test('deploy: doctor names a file only for the subscriptions that it manages', SLOW, async t => {
  const p = await project(t);
  await p.apply(file('posts: ', `ours: {kind: webhook, url: 'https://a.example/', types: posts.*}`));
  p.sql(`select rowbell.add_webhook('theirs', 'https://b.example/', '{posts.*}', all_scopes => true);
    insert into rowbell.jobs_waiting (subscription_id, event_seq, state, last_class)
      select id, 1, 'poisoned', 'egress_denied' from rowbell.subscriptions where kind = 'webhook'`);
  assert.equal(p.sql(`select subject, advice ~ 'manages' from rowbell.doctor() where problem = 'poisoned'`),
    'jobs of ours|t\njobs of theirs|f');
  p.sql(`update rowbell.subscriptions set condition = '$.vip' where kind = 'webhook';
    update rowbell.subscription_state set last_success_at = now();
    update rowbell.jobs_waiting set last_class = 'condition'`);
  assert.equal(p.sql(`select commands from rowbell.doctor_rows() where problem = 'poisoned'`),
    '[["apply"]]\n[["subscription", "set", "theirs", "--condition", "$.\\"vip\\" == true"], ' +
    '["job", "requeue", "--subscription", "theirs", "--class", "condition"]]');
  assert.match(p.sql(`select advice from rowbell.doctor() where subject = 'jobs of ours'`),
    /--condition '\$."vip" == true'. After the apply, run `rowbell job requeue --subscription ours --class condition`/);
});

test('deploy: a renamed column rebuilds no index, and a file that names a dropped one is refused', SLOW, async t => {
  const p = await project(t), text = file('posts: {include: [title, team]}', 'i: {kind: index, target: postgres, types: posts.*, columns: title}');
  await p.apply(text);
  p.sql('delete from rowbell.jobs; alter table posts rename title to heading');
  assert.match((await p.exits(5, 'plan')).error, /include title=heading,team/);
  p.sql('select rowbell.published_follow()');
  assert.match((await p.exits(0, 'plan')).error, /include title=heading,team/, 'also after a dispatcher has followed the rename');
  p.write(text.replace('[title,', '[title=heading,'));
  assert.match((await p.exits(5, 'plan')).out, /include: .*"title",.*"title=heading"/);
  p.sql('alter table posts drop team; select rowbell.published_follow()');
  assert.equal(p.sql('select count(*) from rowbell.jobs'), '0');
  await p.refuses(text, /column team .* does not exist/);
});

test('deploy: a rehearsal waits for a migrate that only renews the grants', SLOW, async t => {
  const p = await project(t), migration = await connect(t, p);
  await migration.query(`begin; select pg_advisory_xact_lock(x'726f7762656c6c'::bigint)`);
  p.write(file('posts: ', 'a: {kind: worker, types: posts.*}'));
  assert.match((await p.exits(5, 'plan')).error, /not tried out, because another transaction/);
});

test('a plan may take longer than the 30 s of other statements', SLOW, async t => {
  const p = await project(t, `${SHOP};
    create function nap() returns trigger language plpgsql as 'begin perform pg_sleep(31); return null; end'`);
  psql(p.superuserUrl, 'create trigger nap after insert on rowbell.published execute function public.nap()');
  p.write(file('orders: {}'));
  assert.deepEqual(summary(await p.plan()), ['add table public.orders']);
});
