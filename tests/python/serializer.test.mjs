// docs/delivery/serializer.md as it is printed. Each of its three workers goes through the same story.
import assert from 'node:assert/strict';
import { cpSync, readFileSync, symlinkSync } from 'node:fs';
import { test } from 'node:test';
import pg from 'pg';
import { HANG, numbers } from '../schema/workers/queue.mjs';
import { openReceiver } from '../support/receiver.mjs';
import { blocks, psql, root } from '../support/world.mjs';
import { application } from './application.mjs';

const PAGE = 'docs/delivery/serializer.md';
const [inDjango, inPython] = blocks(PAGE, 'python'), [raiseLimit, requeue] = blocks(PAGE, 'sh')[0].split('\n');
const TABLES = `create table shop_order (id bigserial primary key, account_id int, status text, total int default 0);
  create table shop_line (id serial primary key, order_id bigint references shop_order on delete cascade, sku text);
  create index on shop_line (order_id)`;
const RELAYED = 'not exists (select from rowbell.events where fanned_out_at is null)';
const OF_WORKER = `subscription_id = (select id from rowbell.subscriptions where name = 'serializer')`;

// Each serializer passes this gate between its read of the order and that of the lines. It returns a status that
// begins with "raw " as the body, and raises an error for the status "broken".
const GATE = 'select pg_advisory_xact_lock_shared(1)';
const AT_GATE = `select count(*)::int from pg_stat_activity where datname = current_database() and wait_event = 'advisory' and query = '${GATE}'`;
const PYTHON_SERIALIZER = `import json
def text_of(status, pk, lines):
    if status == "broken":
        raise ValueError("cannot serialize")
    return status[4:] if status.startswith("raw ") else json.dumps({"id": pk, "status": status, "lines": lines})
`;

const WORKERS = {
  Django: {
    command: 'python manage.py rowbell_worker',
    files: {
      'manage.py': `import os
from django.conf import settings
from django.core.management import execute_from_command_line
settings.configure(INSTALLED_APPS=["rowbell.django", "shop"], DEFAULT_AUTO_FIELD="django.db.models.AutoField",
                   DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"], "CONN_MAX_AGE": 600}})
execute_from_command_line()`,
      'shop/__init__.py': '',
      'shop/models.py': `from django.db import models
class Order(models.Model):
    account_id, status = models.IntegerField(), models.TextField()
class Line(models.Model):
    order, sku = models.ForeignKey(Order, models.CASCADE, related_name="lines"), models.TextField()`,
      'shop/api.py': `${PYTHON_SERIALIZER}from django.db import connection
def serialize(order):
    connection.cursor().execute("${GATE}")
    return text_of(order.status, order.pk, [line.sku for line in order.lines.order_by("id")])`,
      'shop/jobs.py': inDjango,
    },
  },
  Python: {
    command: 'python jobs.py',
    files: {
      'api.py': `${PYTHON_SERIALIZER}def serialize(db, order):
    db.execute("${GATE}")
    lines = db.execute("select sku from shop_line where order_id = %s order by id", [order[0]])
    return text_of(order[2], order[0], [sku for sku, in lines])`,
      'jobs.py': inPython,
    },
  },
  Node: {
    command: `${process.execPath} worker.js`,
    files: {
      'package.json': '{"type": "module"}',
      'api.js': `export async function serialize(db, { id, status }) {
  await db.query('${GATE}');
  if (status === 'broken') throw new Error('cannot serialize');
  const { rows } = await db.query('select sku from shop_line where order_id = $1 order by id', [id]);
  return status.startsWith('raw ') ? status.slice(4) : JSON.stringify({ id: Number(id), status, lines: rows.map(line => line.sku) });
}`,
      'handlers.js': blocks(PAGE, 'js')[0],
      'worker.js': `import { handlers } from './handlers.js';\n${blocks('docs/delivery/node.md', 'js')[0]
        .replace(/'welcome', \{.*?\}/, "'serializer', handlers")}`,
    },
  },
};

// The shop, with Rowbell running and an ordered endpoint for each of the accounts 1 and 2.
async function openShop(t, { command, files }) {
  const q = await application(t, { ...files, 'rowbell.yaml': blocks(PAGE, 'yaml')[0] }, { roles: false });
  cpSync(`${root}client`, `${q.cwd}/node_modules/rowbell`, { recursive: true });
  symlinkSync(`${root}tests/node_modules/pg`, `${q.cwd}/node_modules/pg`);
  const { url, requests } = await openReceiver(t), gate = new pg.Client(q.url);
  await gate.connect();
  q.atEnd(() => gate.end());
  q.sql(TABLES);
  await q.run(`rowbell apply; rowbell subscription set serializer --retry 10ms
    for n in 1 2; do rowbell subscription add webhook account$n ${url}/$n --allow-http --scope $n --type 'order.*' --ordered; done`);
  q.start('exec rowbell-relay');
  q.start('exec rowbell-dispatcher --allow-egress 127.0.0.1');

  const untilNoJob = condition => q.untilIs(`select ${RELAYED} and not exists (select from rowbell.job_states where ${condition})`, true);
  // The requests since the last call, once nothing is left that could run.
  const delivered = async () => {
    await untilNoJob(`state not in ('poisoned', 'held')`);
    return requests.splice(0);
  };
  return {
    ...q,
    delivered,
    startWorker: () => q.start(`exec ${command}`),
    // Commits a write, and waits until its jobs have reached the worker's queue.
    async commit(statement) {
      q.sql(statement);
      await untilNoJob(`not ${OF_WORKER}`);
    },
    // Each line is the account, the type, and the values of the body. The lines of one account and order keep their order.
    async expect(...lines) {
      const got = (await delivered()).map(({ path, body }) => ({ account: path.slice(1), ...JSON.parse(body) }))
        .sort((one, other) => one.account - other.account || one.order.id - other.order.id);
      assert.deepEqual(got.map(({ account, event, order }) =>
        [account, event, order.id, order.status ?? [], order.lines ?? []].flat().join(' ')), lines);
    },
    closeGate: () => gate.query('select pg_advisory_lock(1)'),
    openGate: () => gate.query('select pg_advisory_unlock(1)'),
    untilAtGate: count => q.untilIs(AT_GATE, count),
    expireLeases: () => psql(q.superuserUrl, `update rowbell.jobs set lease_until = now() where lease_until is not null and ${OF_WORKER}`),
  };
}

async function playStory(t, program) {
  const shop = await openShop(t, program), { commit, expect } = shop;
  let worker = shop.startWorker();
  const stopWorker = () => worker.kill('SIGTERM') && worker.ended;

  await t.test('a transaction makes one webhook, for its tenant, also if it changes only a line', async () => {
    await commit(`insert into shop_order values (1, 1, 'new'), (2, 2, 'open'), (3, 1, 'open');
      insert into shop_line (order_id, sku) values (1, 'anvil'), (1, 'rope'); update shop_order set status = 'open' where id = 1`);
    await expect('1 order.created 1 open anvil rope', '1 order.created 3 open', '2 order.created 2 open');
    await commit(`delete from shop_line where sku = 'rope'`);
    await expect('1 order.updated 1 open anvil');
    await commit('update shop_order set status = status');
    await expect();
  });

  await t.test('the delete of an order whose id is too large for a float', async () => {
    await commit(`insert into shop_order values (9007199254740993, 1, 'open')`);
    await shop.delivered();
    await commit('delete from shop_order where id = 9007199254740993');
    assert.deepEqual((await shop.delivered()).map(({ body }) => body), ['{"event":"order.deleted","order":{"id":9007199254740993}}']);
  });

  await t.test('a bulk write that is captured as a collection event', async () => {
    await commit(`set local rowbell.capture = 'collection'; update shop_order set status = 'held' where id < 3`);
    await expect('1 order.updated 1 held anvil', '2 order.updated 2 held');
  });

  await t.test('orders that are gone or have moved before the worker reads them', async () => {
    await stopWorker();
    await commit(`update shop_order set status = 'paid' where account_id = 1`);
    await commit(`delete from shop_order where id = 3; update shop_order set account_id = 2, status = 'secret' where id = 1`);
    worker = shop.startWorker();
    await expect('1 order.deleted 1', '1 order.deleted 3', '2 order.created 1 secret anvil');
  });

  await t.test('an order that moves while the serializer reads it', async () => {
    await shop.closeGate();
    await commit(`update shop_order set status = 'leaving' where id = 1`);
    await shop.untilAtGate(1);
    await commit(`update shop_order set account_id = 1, status = 'open' where id = 1; update shop_line set sku = 'secret'`);
    await shop.openGate();
    await expect('1 order.created 1 open secret', '2 order.deleted 1');
  });

  await t.test('a slow job is not overtaken by the next one of its order', async () => {
    await shop.closeGate();
    await commit(`update shop_order set status = 'first' where id = 1`);
    await shop.untilAtGate(1);
    await commit(`update shop_order set status = 'second' where id = 1`);
    await commit(`update shop_order set status = 'beside' where id = 2`);
    await shop.untilAtGate(2);
    assert.equal(await shop.value(`select count(*)::int from rowbell.job_states where state = 'running'`), 2);
    await shop.openGate();
    const requests = (await shop.delivered()).filter(({ path }) => path === '/1');
    assert.deepEqual(requests.map(({ body }) => JSON.parse(body).order.status), ['first', 'second']);
    assert.ok(requests[0].headers['webhook-id'] < requests[1].headers['webhook-id']);
  });

  for (const [fate, signal] of [['is killed', 'SIGKILL'], ['stalls beyond its lease', 'SIGSTOP']]) {
    await t.test(`one webhook, if the worker ${fate}`, async () => {
      const former = worker;
      await shop.closeGate();
      await commit(`update shop_order set status = '${signal}' where id = 2`);
      await shop.untilAtGate(1);
      former.kill(signal);
      shop.expireLeases();
      worker = shop.startWorker();
      await shop.openGate();
      await expect(`2 order.updated 2 ${signal}`);
      former.kill('SIGCONT');
      former.kill('SIGTERM'); // it finishes its handler first
      await former.ended;
      await expect();
    });
  }

  await t.test('a job that fails holds up only its order, and a requeue sends it', async () => {
    const poisoned = async (status, message) => {
      await commit(`update shop_order set status = ${status} where id = 1`);
      await expect();
      const seq = await shop.value(`select event_seq from rowbell.job_states where state = 'poisoned'`);
      assert.match(await shop.run(`rowbell job show serializer ${seq}`), message);
    };
    for (const [status, message] of [
      ["'broken'", /cannot serialize/], ["'raw [NaN]'", /invalid input syntax for type json/],
      [String.raw`'raw ["\u0000"]'`, /unsupported Unicode escape sequence/],
    ]) {
      await poisoned(status, message);
      await commit(`update shop_order set status = 'good', total = total + 1`);
      await expect('2 order.updated 2 good');
      await shop.run(requeue);
      await expect('1 order.updated 1 good secret', '1 order.updated 1 good secret');
    }
    await poisoned("repeat('x', 300000)", /the data of 'order.updated' has \d+ bytes, more than 262144/);
    await shop.run(`${raiseLimit}; ${requeue}`);
    await expect(`1 order.updated 1 ${'x'.repeat(300000)} secret`);
  });

  await t.test('JSON arrives as the table says', async () => {
    const rows = [...readFileSync(root + PAGE, 'utf8').matchAll(/^\| `([[{].*?)` \| `(.*?)` \|/gm)];
    assert.equal(rows.length, 4);
    for (const [, written, arriving] of rows) {
      await commit(`update shop_order set status = 'raw ${written}' where id = 1`);
      assert.deepEqual((await shop.delivered()).map(({ body }) => body), [`{"event":"order.updated","order":${arriving}}`]);
    }
  });

  await t.test('TRUNCATE', async () => {
    await commit(`update shop_order set status = 'last'`);
    await expect('1 order.updated 1 last secret', '2 order.updated 2 last');
    await commit('truncate shop_line');
    await expect('1 order.updated 1 last');
    await commit('truncate shop_order cascade');
    await expect('1 order.deleted 1', '2 order.deleted 2');
  });

  await t.test('a statement with more rows than a batch', async () => {
    const ids = numbers(1200);
    await commit(`insert into shop_order select n, 2, 'imported' from generate_series(1, ${ids.length}) n`);
    await expect(...ids.map(id => `2 order.created ${id} imported`));
  });
}

test('serializer: the recipe in Django', HANG, t => playStory(t, WORKERS.Django));
test('serializer: the recipe in Python', HANG, t => playStory(t, WORKERS.Python));
test('serializer: the recipe in Node', HANG, t => playStory(t, WORKERS.Node));
