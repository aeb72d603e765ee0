// docs/delivery/serializer.md as it is printed. Each of its three workers goes through the same story, as do those of 0.7.0.
import assert from 'node:assert/strict';
import { cpSync, readFileSync, symlinkSync } from 'node:fs';
import { test } from 'node:test';
import pg from 'pg';
import { HANG, numbers } from '../schema/workers/queue.mjs';
import { openReceiver } from '../support/receiver.mjs';
import { blocks, psql, root, until } from '../support/world.mjs';
import { application } from './application.mjs';

const PAGE = 'docs/delivery/serializer.md', BY_HAND = 'tests/python/serializer_by_hand.md';
const [[backfillOne, backfillAll], [raiseLimit, requeue]] = blocks(PAGE, 'sh').map(block => block.split('\n'));
const TABLES = `create table shop_order (id bigserial primary key, account_id int, status text, total int default 0);
  create table shop_line (id serial primary key, order_id bigint references shop_order on delete cascade, sku text);
  create index on shop_line (order_id)`;
const RELAYED = 'not exists (select from rowbell.events where fanned_out_at is null)';
const OF_WORKER = `subscription_id = (select id from rowbell.subscriptions where name = 'serializer')`;

// Each serializer passes this gate between its read of the order and that of the lines. It returns a status that
// begins with "raw " as the body, and raises an error for the status "broken".
const GATE = 'select pg_advisory_lock_shared(1), pg_advisory_unlock_shared(1)';
const AT_GATE = `select count(*)::int from pg_stat_activity where datname = current_database() and wait_event = 'advisory' and query = '${GATE}'`;
const PYTHON_SERIALIZER = `import json
def text_of(status, pk, lines):
    if status == "broken":
        raise ValueError("cannot serialize")
    return status[4:] if status.startswith("raw ") else json.dumps({"id": pk, "status": status, "lines": lines})
`;

const workersOf = page => ({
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
      'shop/jobs.py': blocks(page, 'python')[0],
    },
  },
  Python: {
    command: 'python jobs.py',
    files: {
      'api.py': `${PYTHON_SERIALIZER}def serialize(db, order):
    db.execute("${GATE}")
    lines = db.execute("select sku from shop_line where order_id = %s order by id", [order[0]])
    return text_of(order[2], order[0], [sku for sku, in lines])`,
      'jobs.py': blocks(page, 'python')[1],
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
      'handlers.js': blocks(page, 'js')[0],
      'worker.js': `import { handlers } from './handlers.js';\n${blocks('docs/delivery/node.md', 'js')[0]
        .replace(/'welcome', \{.*?\}/, "'serializer', handlers")}`,
    },
  },
});

// The shop, with Rowbell running and an ordered endpoint for each of the accounts 1 and 2.
async function openShop(t, language, page = PAGE) {
  const { command, files } = workersOf(page)[language];
  const q = await application(t, { ...files, 'rowbell.yaml': blocks(page, 'yaml')[0] }, { roles: false });
  cpSync(`${root}client`, `${q.cwd}/node_modules/rowbell`, { recursive: true });
  symlinkSync(`${root}tests/node_modules/pg`, `${q.cwd}/node_modules/pg`);
  const { url, requests } = await openReceiver(t), first = new pg.Client(q.url);
  let gate = first;
  await gate.connect();
  q.atEnd(() => first.end());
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
    url,
    requests,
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
    async passGate() { // lets those through who wait, and nobody after them
      const next = new pg.Client(q.url);
      await next.connect();
      q.atEnd(() => next.end());
      const closed = next.query('select pg_advisory_lock(1)');
      await q.untilIs(`select count(*)::int from pg_locks where locktype = 'advisory' and not granted and pid = ${next.processID}`, 1);
      await gate.query('select pg_advisory_unlock(1)');
      await closed;
      gate = next;
    },
    untilAtGate: count => q.untilIs(AT_GATE, count),
    expireLeases: () => psql(q.superuserUrl, `update rowbell.jobs set lease_until = now() where lease_until is not null and ${OF_WORKER}`),
  };
}

async function playStory(t, language, page) {
  const shop = await openShop(t, language, page), { commit, expect } = shop;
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
      const good = `good${status.length}`;
      await commit(`update shop_order set status = '${good}'`);
      await expect(`2 order.updated 2 ${good}`);
      await shop.run(requeue);
      await expect(...Array(page === BY_HAND ? 2 : 1).fill(`1 order.updated 1 ${good} secret`));
    }
    await poisoned("repeat('x', 300000)", /the data of 'order.updated' has \d+ bytes, more than 262144/);
    await shop.run(`${raiseLimit}\n${requeue}`);
    await expect(`1 order.updated 1 ${'x'.repeat(300000)} secret`);
  });

  await t.test('JSON arrives as the table says', async () => {
    const rows = [...readFileSync(`${root}docs/reference/template-output.md`, 'utf8').split('## JSON from a serializer')[1]
      .matchAll(/^\| `([[{].*?)` \| `(.*?)` \|/gm)];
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

test('serializer: the call in Django', HANG, t => playStory(t, 'Django', PAGE));
test('serializer: the call in Python', HANG, t => playStory(t, 'Python', PAGE));
test('serializer: the call in Node', HANG, t => playStory(t, 'Node', PAGE));
test('serializer: the recipe of 0.7.0 in Django', HANG, t => playStory(t, 'Django', BY_HAND));
test('serializer: the recipe of 0.7.0 in Python', HANG, t => playStory(t, 'Python', BY_HAND));
test('serializer: the recipe of 0.7.0 in Node', HANG, t => playStory(t, 'Node', BY_HAND));

test('serializer: what SQL decides for all languages', HANG, async t => {
  const shop = await openShop(t, 'Node'), { commit, expect } = shop;
  const DIGESTS = 'select count(digest)::int from rowbell.serialized';
  shop.sql(`alter database ${shop.env.PGDATABASE} set default_transaction_isolation = serializable`);
  shop.startWorker();
  await commit(`insert into shop_order values (1, 1, 'open'), (2, 2, 'open'); insert into shop_line values (1, 1, 'anvil')`);
  await expect('1 order.created 1 open anvil', '2 order.created 2 open');

  await t.test('a change that leaves the body as it is', async () => {
    await commit('update shop_order set total = 5');
    await expect();
  });

  // The tracker is paused, so it never sees the brief value.
  for (const [when, mode] of [['after', 'rows'], ['during', 'rows'], ['after', 'collection']]) {
    await t.test(`a value that changes back is mended if the tracker reads ${when} the job, with capture of ${mode}`, async () => {
      const setSku = sku => shop.sql(`${mode === 'rows' ? '' : `set local rowbell.capture = '${mode}';`} update shop_line set sku = '${sku}'`);
      await shop.closeGate();
      await commit('update shop_order set total = total + 1 where id = 1');
      await shop.untilAtGate(1);
      await shop.run('rowbell subscription pause tracked.orders');
      setSku('brief');
      const blocker = new pg.Client(shop.superuserUrl);
      await blocker.connect();
      if (when === 'during') await blocker.query('begin; lock rowbell.serialized in share mode');
      await shop.openGate();
      await shop.untilIs(when === 'during' ? `select exists (select from pg_locks join pg_database d on d.oid = database
          where datname = current_database() and not granted and locktype = 'relation')`
        : `select not exists (select from rowbell.job_states where ${OF_WORKER})`, true);
      setSku('anvil');
      await shop.run('rowbell subscription resume tracked.orders');
      await commit('select');
      await blocker.end();
      await expect('1 order.updated 1 open brief', '1 order.updated 1 open anvil');
    });
  }

  await t.test('a tenant without a subscription is not serialized', async () => {
    await commit(`insert into shop_order select n, 3, 'broken' from generate_series(101, 160) n`);
    await expect();
    assert.equal(await shop.value('select count(*)::int from rowbell.job_states'), 0);
    await commit(`update shop_order set status = 'old' where account_id = 3`);
    await expect();
    assert.equal(await shop.value(DIGESTS), 2);
  });

  await t.test('a backfill gives one endpoint the objects of its tenant, and then its end', async () => {
    for (const [name, type] of [['3', 'order.created'], ['4', 'order.updated']]) {
      await shop.run(`rowbell subscription add webhook ${name} ${shop.url}/${name} --allow-http --scope 3 --type ${type}
        rowbell backfill start ${name}`);
      const requests = await shop.delivered(), bodies = requests.map(({ body }) => JSON.parse(body)), end = bodies.pop();
      assert.deepEqual(new Set(requests.map(({ path }) => path)), new Set([`/${name}`]));
      assert.deepEqual([end.type, end.data.rows], ['rowbell.backfill.done', 60]);
      assert.deepEqual(bodies.sort((one, other) => one.order.id - other.order.id),
        numbers(60).map(n => ({ event: type, order: { id: 100 + Number(n), status: 'old', lines: [] } })));
    }
    await shop.run('rowbell subscription remove 3 --yes; rowbell subscription remove 4 --yes');
  });

  await t.test('a backfill of the worker sends only the bodies that differ', async () => {
    psql(shop.superuserUrl, `update rowbell.serialized set digest = 'of former code' where key = '2'`);
    await shop.run(backfillAll);
    await expect('2 order.updated 2 open');
    await shop.run(backfillOne);
    assert.deepEqual((await shop.delivered()).map(({ body }) => JSON.parse(body)).map(({ event, type }) => event ?? type),
      ['order.created', 'rowbell.backfill.done']);
  });

  await t.test('the digests go with the copies, and the option needs order', async () => {
    await commit('delete from shop_order');
    await expect('1 order.deleted 1', '2 order.deleted 2');
    assert.equal(await shop.value('select count(*)::int from rowbell.serialized'), 0);
    await assert.rejects(shop.rows(`select rowbell.set_worker('serializer', '{"ordered": false}')`), /serializer needs ordered/);
  });
});

test('serializer: backfills and walks beside brief values', HANG, async t => {
  const shop = await openShop(t, 'Node'), { commit, expect } = shop;
  const untilWorkerIsDone = () => shop.untilIs(`select not exists (select from rowbell.job_states where ${OF_WORKER})`, true);
  const bodiesFor = async account => {
    await shop.untilIs('select count(*)::int from rowbell.backfills', 0);
    return (await shop.delivered()).filter(({ path }) => path === `/${account}`).map(({ body }) => JSON.parse(body).order?.status).filter(Boolean);
  };
  const subscribe = (name, account) =>
    shop.run(`rowbell subscription add webhook ${name} ${shop.url}/${name} --allow-http --scope ${account} --type 'order.*' --ordered --backfill`);
  shop.startWorker();
  await commit(`insert into shop_order values (1, 1, 'open'), (2, 2, 'open'), (3, 3, 'open'); insert into shop_line values (1, 1, 'anvil')`);
  await expect('1 order.created 1 open anvil', '2 order.created 2 open');

  await t.test("a tenant's first endpoint does not get the body of its backfill again", async () => {
    await subscribe('3', 3);
    assert.deepEqual(await bodiesFor(3), ['open']);
    await commit('update shop_order set total = 5 where id = 3');
    await expect();
  });

  await t.test('a backfill that finds the order briefly with another tenant', async () => {
    await shop.closeGate();
    await subscribe('4', 2);
    await shop.untilAtGate(1);
    await shop.run('rowbell subscription pause tracked.orders');
    shop.sql('update shop_order set account_id = 9 where id = 2');
    await shop.openGate();
    await untilWorkerIsDone();
    shop.sql('update shop_order set account_id = 2 where id = 2');
    await shop.run('rowbell subscription resume tracked.orders');
    await commit('select');
    assert.deepEqual(await bodiesFor(4), ['open']);
  });

  // The walk leaves a resting root to its own time, and that root knows only of the second write.
  await t.test('a bulk write sets a value, and a write of one row changes it back', async () => {
    await shop.run(`sed -i 's/track: true/track: {settle: 2s}/' rowbell.yaml; rowbell apply`);
    await shop.closeGate();
    await commit('update shop_order set total = total + 1 where id = 1');
    await shop.untilAtGate(1);
    await shop.run('rowbell subscription pause tracked.orders');
    shop.sql(`set local rowbell.capture = 'collection'; update shop_line set sku = 'brief'`);
    await shop.openGate();
    await untilWorkerIsDone();
    await shop.run('rowbell subscription resume tracked.orders');
    await shop.untilIs(`select walk_due_at < now() + '1.2 s' from rowbell.trackers`, true);
    await commit(`update shop_line set sku = 'anvil'`);
    await expect('1 order.updated 1 open brief', '1 order.updated 1 open anvil');
  });
});

for (const language of ['Node', 'Python']) {
  test(`serializer: a row that leaves its tenant and returns, in ${language}`, HANG, async t => {
    const shop = await openShop(t, language), { commit, expect } = shop;
    shop.startWorker();
    await commit(`insert into shop_order values (1, 1, 'open')`);
    await expect('1 order.created 1 open');

    // Both loads find the row, but what was read between them may be the other tenant's.
    await shop.closeGate();
    await commit(`update shop_order set status = 'before'`);
    await shop.untilAtGate(1);
    await shop.run('rowbell subscription pause tracked.orders');
    shop.sql('update shop_order set account_id = 2');
    shop.sql(`update shop_order set account_id = 1, status = 'after'`);
    await shop.openGate();
    await shop.untilIs(`select not exists (select from rowbell.job_states where ${OF_WORKER})`, true);
    await shop.run('rowbell subscription resume tracked.orders');
    await commit('select');
    await expect('1 order.updated 1 after');

    // The moves of other rows are no reason to read again. After three reads, the job waits.
    const postponed = `select exists (select from rowbell.attempts_stored a where a.code = 'postponed')`;
    await commit(`insert into shop_order values (2, 3, 'open')`);
    for (const id of [2, 1]) {
      await shop.closeGate();
      await commit(`update shop_order set status = 'read ${id}' where id = 1`);
      await shop.untilAtGate(1);
      await shop.run('rowbell subscription pause tracked.orders');
      for (let reads = 0; reads < (id === 1 ? 3 : 1); reads++) {
        await shop.untilAtGate(1);
        for (const account of [3, 1, ...id === 2 ? [3] : []]) shop.sql(`update shop_order set account_id = ${account} where id = ${id}`);
        await shop.passGate();
      }
      await shop.untilIs(id === 1 ? postponed : `select not exists (select from rowbell.job_states where ${OF_WORKER})`, true);
      await shop.openGate();
      await shop.run('rowbell subscription resume tracked.orders');
      await commit('select');
      await expect(`1 order.updated 1 read ${id}`);
    }
    await commit('delete from shop_order where id = 2');
    shop.sql(`delete from rowbell.events where subject = 'orders/2' and op is null`);

    // An operator retries the delete, although the row is back.
    for (const account of [2, 1]) await commit(`update shop_order set account_id = ${account}`);
    await shop.delivered();
    await shop.untilIs(`select count(rowbell.retry_job('serializer', seq))::int from rowbell.events
                         where data ->> 'op' = 'delete' and rowbell.scope_tenant(scope) = '1' and op is null`, 1);
    await expect();
  });
}

test('serializer: a backlog of one tenant', HANG, async t => {
  const shop = await openShop(t, 'Node');
  await shop.commit(`insert into shop_order select n, 1, 'imported' from generate_series(1, 5000) n`);

  await t.test('is not read for a root that is unchanged', async () => {
    psql(shop.superuserUrl, `do $$ declare plan rowbell.object_plan; begin
      plan.declared := (select o from rowbell.object_types o);
      plan.root := rowbell.published_named('orders');
      perform rowbell.serializers_repeat(plan, array[rowbell.due_root('1', 1, 1)]);
      assert (select seq_tup_read + idx_tup_fetch < 10 from pg_stat_xact_all_tables where relid = 'rowbell.jobs'::regclass);
    end $$`);
  });

  await t.test("leaves another tenant's webhook among the first 100", async () => {
    await shop.closeGate();
    shop.startWorker();
    await shop.untilIs(`select (${AT_GATE}) > 0`, true);
    await shop.commit(`insert into shop_order values (5001, 2, 'single')`);
    await shop.openGate();
    const place = () => shop.requests.findIndex(({ path }) => path === '/2') + 1;
    await until('the webhook of account 2', () => place() > 0);
    assert.ok(place() <= 100, `it is at place ${place()}`);
  });
});

const SEED = Number(process.env.ROWBELL_TEST_SEED || 1);

// Random writes, while workers are killed. `dev/test --seed N` chooses other writes.
async function playRandomly(t, language) {
  const shop = await openShop(t, language), copies = { 1: new Map(), 2: new Map(), 3: new Map() }, seen = new Set();
  let state = SEED, ids = [], lastId = 0;
  const below = count => (state = (state * 48271 + 11) % 2147483647) % count;
  const set = (id, change) => `update shop_order set ${change} where id = ${id}`;
  const insert = () => (ids.push(++lastId), `insert into shop_order values (${lastId}, ${1 + below(3)}, 'a')`);
  // A line names the tenant that has its order, so a body with another tenant's line is a leak.
  const mark = id => `update shop_line set sku = (select account_id from shop_order where id = ${id}) || substr(sku, 2) where order_id = ${id}`;
  const writes = [
    () => [insert()],
    id => [set(id, `status = '${'abc'[below(3)]}'`)],
    id => [set(id, 'total = total + 1')],
    id => [set(id, 'total = total + 1'), set(id, `status = status || '!'`), set(id, `status = rtrim(status, '!')`)],
    id => [`${set(id, `account_id = ${1 + below(3)}`)}; ${mark(id)}`],
    id => [`insert into shop_line (order_id, sku) select id, account_id || 'x' from shop_order where id = ${id}`],
    id => [`delete from shop_line where order_id = ${id}`],
    id => (ids = ids.filter(other => other !== id), [`delete from shop_order where id = ${id}`]),
  ];
  const workers = [shop.startWorker(), shop.startWorker()];
  const write = statement => shop.rows(`do $$ begin ${statement}; end $$`);
  await write(numbers(6).map(insert).join(';'));

  for (let round = 0; round < 6; round++) {
    if (round === 3) await shop.run(`rowbell subscription add webhook account3 ${shop.url}/3 --allow-http --scope 3 --type 'order.*' --ordered --backfill`);
    for (let step = 0; step < 60; step++) {
      if (step === 30 && round % 2 === 1) { // with jobs in their hands
        await shop.closeGate();
        await write(`update shop_order set total = total + 1; ${insert().replace(/, \d, /, ', 1, ')}`);
        await shop.untilIs(`select (${AT_GATE}) > 0`, true);
        for (const nth of [0, 1]) workers[nth].kill('SIGKILL');
        await Promise.all(workers.map(({ ended }) => ended));
        await shop.openGate();
        shop.expireLeases();
        workers.splice(0, 2, shop.startWorker(), shop.startWorker());
      }
      for (const statement of writes[ids.length < 3 ? 0 : below(writes.length)](ids[below(ids.length)])) await write(statement);
    }
    await shop.untilIs('select count(*)::int from rowbell.backfills', 0);
    for (const { path, body, headers } of await shop.delivered()) {
      const { event, order } = JSON.parse(body), tenant = path.slice(1);
      if (!event) continue;
      assert.ok(!seen.has(headers['webhook-id']) && seen.add(headers['webhook-id']));
      assert.ok((order.lines ?? []).every(sku => sku[0] === tenant), `${tenant} got ${body}`);
      if (tenant !== '3') assert.notDeepEqual(order, copies[tenant].get(order.id), 'the same body twice');
      if (event === 'order.deleted') copies[tenant].delete(order.id);
      else copies[tenant].set(order.id, order);
    }
    for (const tenant of round < 3 ? [1, 2] : [1, 2, 3]) {
      const answers = await shop.rows(`select json_build_object('id', id, 'status', status, 'lines',
        array(select sku from shop_line where order_id = o.id order by id)) from shop_order o where account_id = ${tenant}`);
      assert.deepEqual(copies[tenant], new Map(answers.map(order => [order.id, order])), `seed ${SEED}, round ${round}, tenant ${tenant}`);
    }
  }
  assert.ok(seen.size > 30, `only ${seen.size} webhooks`);
}

test('serializer: each tenant ends with the answers of its API, in Python', HANG, t => playRandomly(t, 'Python'));
test('serializer: each tenant ends with the answers of its API, in Node', HANG, t => playRandomly(t, 'Node'));
