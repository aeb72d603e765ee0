// Tables, rights and types change beneath sessions that have already built events. The very next event must be right.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../support/world.mjs';
import { byWebhook, openShop, source } from './warm_shop.mjs';

/** @typedef {Awaited<ReturnType<typeof openShop>>} Shop */
/** @typedef {(key: string) => Promise<unknown>} Case gets the key of an order that has just been delivered */

const tables = ({ keyType = 'int', partitioned = '' } = {}) => `
  create table orders (id ${keyType} primary key, tenant text default 'a', status text, total numeric default 0)
    ${partitioned && 'partition by range (id)'};
  create table lines (id serial primary key, order_id ${keyType} references orders on delete cascade,
    sku text default '07', wait interval default '1 day') ${partitioned && 'partition by range (id)'};
  create index on lines (order_id); ${partitioned}; reset role; ${PUBLISH}`;
const PUBLISH = `select rowbell.publish_table('lines', '{"include": ["order_id", "sku", "wait"], "net": false}'),
  rowbell.publish_table('orders', '{"scope": "tenant", "include": ["total", "status"], "net": true, "context": true}')`;
const LINE = { sku: '07' }, PAID = { total: 4.5, status: 'paid' }, UNCONDITIONAL = { condition: null };
const ROWS = { include: ['total', 'status'], condition: '!($.new.total == 13)' };

/** @type {(op: string) => (key: string, fields?: object) => object} */
const objectOf = op => (key, fields) => ({ key, op, object: { total: 4.5, lines: [LINE], ...fields } });
const created = objectOf('create'), updated = objectOf('update'), deleted = objectOf('delete');
/** @type {(key: string, op: string, members: object) => object} */
const row = (key, op, members) => ({ table: 'orders', key, op, ...members });

/**
 * Runs the cases one after the other, on the same sessions of one relay and one dispatcher.
 * @param {import('node:test').TestContext} t @param {Shop} shop @param {Record<string, Case>} cases
 */
async function runWarm(t, shop, cases) {
  const sessions = async () => (await shop.sql(`select pid from pg_stat_activity where datname = current_database()
    and application_name ~ 'relay|index|webhook'`)).map(({ pid }) => pid);
  async function deliverOrder() {
    const key = await shop.order();
    assert.deepEqual(byWebhook(await shop.settled()).a, [created(key)]);
    return key;
  }
  shop.start('relay');
  shop.start('dispatcher');
  // PostgreSQL keeps the plan of a statement from its sixth run.
  for (let run = 0; run < 6; run++) await deliverOrder();
  const warm = await sessions();
  assert.ok(warm.length >= 3);
  for (const [name, run] of Object.entries(cases)) {
    await t.test(`${t.name}: ${name}`, async () => { await run(await deliverOrder()); });
    await shop.settled();
    await shop.sql('delete from rowbell.jobs_waiting'); // of a case that has failed
  }
  await deliverOrder();
  const left = await sessions();
  assert.deepEqual(warm.filter(pid => !left.includes(pid)), [], 'no session has ended');
}

/**
 * A dispatcher notices a migration of lines within seconds, and an order that is unbuilt just then omits its lines. So
 * the migration stays unnoticed during the case, and is noticed before the next.
 * @type {(shop: Shop, run: Case) => Case}
 */
const unnoticed = (shop, run) => async key => {
  const holder = await shop.connect();
  await holder("begin; select from rowbell.published where name = 'lines' for share");
  await run(key).finally(() => holder('commit; select rowbell.published_follow()'));
};

/** @type {<T>(shop: Shop, change: string, undo: string, run: () => Promise<T>) => Promise<T>} */
async function during(shop, change, undo, run) {
  await shop.sql(change);
  return run().finally(() => shop.sql(undo));
}

/** After the change, an order has these fields. @type {(shop: Shop, change: string, undo: string, fields?: object) => Case} */
const builds = (shop, change, undo, fields) => () =>
  during(shop, change, undo, async () => shop.gets({ a: [created(await shop.order(), fields)] }));

/**
 * After the change, an order's job is poisoned with this error. After the repair, a requeue sends the order.
 * @type {(shop: Shop, change: string, repair: string, error: RegExp) => Case}
 */
const refuses = (shop, change, repair, error) => async () => {
  const key = await during(shop, change, repair, async () => {
    const refused = await shop.order();
    assert.deepEqual(await shop.settled(), []);
    return refused;
  });
  const errors = await shop.poisoned();
  assert.notDeepEqual(errors, []);
  for (const line of errors) assert.match(line, error);
  await shop.sql(`select rowbell.requeue_jobs('${errors[0].split(':')[0]}')`);
  await shop.gets({ a: [created(key)] });
};

test('warm writes', async t => {
  const shop = await openShop(t, tables()), { sql, gets } = shop;
  await shop.addWebhook('row', 'orders.*', 'a', ROWS);
  /** @type {(key: string, total: number) => object} */
  const repriced = (key, total) => row(key, 'update', { old: PAID, new: { ...PAID, total }, changed: ['total'] });
  await runWarm(t, shop, {
    async 'a value becomes NULL'(key) {
      await sql(`update orders set status = null where id = ${key}`);
      await gets({ a: [updated(key)], row: [row(key, 'update', { old: PAID, new: { ...PAID, status: null }, changed: ['status'] })] });
    },
    async 'a delete'(key) {
      await sql(`delete from orders where id = ${key}`);
      await gets({ row: [row(key, 'delete', { old: PAID })] });
    },
    async 'a context'(key) {
      const context = { user: 1 };
      await sql(`set local rowbell.context = '{"user": 1}'; update orders set total = 6 where id = ${key}`);
      await gets({ a: [{ ...updated(key, { total: 6 }), context }], row: [{ ...repriced(key, 6), context }] });
    },
    async 'only the type wants it'(key) {
      await sql(`update orders set total = 13 where id = ${key}`);
      await gets({ a: [updated(key, { total: 13 })] });
    },
    async 'only the webhook of rows wants it'(key) {
      await sql(`update orders set total = 0 where id = ${key}`);
      await gets({ row: [repriced(key, 0)] });
    },
    async 'an order moves to another tenant'(key) {
      await sql(`update orders set tenant = 'b' where id = ${key}`);
      await gets({ b: [created(key)], row: [row(key, 'delete', { old: PAID })] });
    },
    async 'a migration delays the object, but not the row'(key) {
      const migration = await shop.connect();
      await migration('begin; alter table lines add note text');
      await sql(`update orders set total = 77 where id = ${key}`);
      await until('the row arrives', () => shop.deliveries.length > 0);
      assert.deepEqual(shop.deliveries.map(({ path }) => path), ['row']);
      await migration('alter table orders add coupon text; commit');
      await gets({ a: [updated(key, { total: 77 })], row: [repriced(key, 77)] });
    },
    'the subscriber loses its group': () => during(shop, 'revoke readers from partner', 'grant readers to partner', async () => {
      await shop.order();
      assert.deepEqual(await shop.settled(), []);
      assert.match((await shop.poisoned()).join('\n'), /^a: .*role partner may not read table public.orders.*\nrow: condition$/);
    }),
  });
});

test('warm migrations', async t => {
  const shop = await openShop(t, tables());
  const retype = (/** @type {string} */ type) =>
    `alter table lines alter sku drop default, alter sku type ${type} using sku::${type}, alter sku set default '07'`;
  const swap = 'alter table lines rename sku to x; alter table lines rename wait to sku; alter table lines rename x to wait';
  await runWarm(t, shop, {
    'a column has another type': unnoticed(shop, builds(shop, retype('int'), retype('text'), { lines: [{ sku: 7 }] })),
    'a column is renamed': builds(shop, 'alter table lines rename sku to code', 'alter table lines rename code to sku'),
    'two columns swap their names': unnoticed(shop, builds(shop, swap, swap, { lines: [{ sku: 'P1D' }] })),
    'a column is dropped': unnoticed(shop, refuses(shop, 'alter table lines drop sku', `alter table lines add sku text default '07'`,
      /^objects.orders: type order.paid: table public.lines has no column sku/)),
    'a view takes the name of a table': builds(shop,
      `alter table lines rename to items; create view lines as select id, order_id, 'of the view' as sku from items`,
      'drop view lines; alter table items rename to lines'),
    'a table becomes private': refuses(shop, `select rowbell.set_published('lines', '{"webhook": false}')`,
      `select rowbell.set_published('lines', '{"webhook": true}')`, /^objects.orders: .*table lines is private/),
  });
});

test('warm rights', async t => {
  const shop = await openShop(t, `create function folded(text) returns text language sql immutable return lower($1);
    ${tables()}; create index on lines (folded(sku))`);
  /** @type {(group: string, role: string, error: RegExp) => Case} */
  const loses = (group, role, error) => refuses(shop, `revoke ${group} from ${role}`, `grant ${group} to ${role}`, error);
  /** @type {(object: string, error: RegExp) => Case} */
  const givenAway = (object, error) => refuses(shop, `alter ${object} owner to stranger`, `alter ${object} owner to shop`, error);
  const untrusted = /^objects.orders: .*the owner of table public.\w+ is not trusted.*trust_role\('shop'\)/;
  await runWarm(t, shop, {
    // This comes first, because a session may keep less after a failure.
    'the function of an index has a new owner': givenAway('function folded', /the owner of function public.folded\(text\) is not trusted/),
    'the owner of the type loses its group': loses('readers', 'typer', /^objects.orders: .*role typer may not read/),
    'the dispatcher loses its group': loses('readers', 'dispatcher', /^objects.orders: .*grant select on public.\w+ to dispatcher/),
    'SELECT is revoked': refuses(shop, 'revoke select on lines from readers', 'grant select on lines to readers',
      /^objects.orders: .*grant select on public.lines to/),
    'the schema is closed': refuses(shop, 'revoke usage on schema public from public; grant usage on schema public to shop, dispatcher',
      'grant usage on schema public to public', /^objects.orders: .*role typer has no right to schema public/),
    'row security begins': refuses(shop, 'alter table lines enable row level security',
      'alter table lines disable row level security', /^objects.orders: .*row level security restricts .* public.lines/),
    'the owner of the tables leaves rowbell_trusted': loses('rowbell_trusted', 'shop', untrusted),
    'a table has a new owner': givenAway('table lines', /the owner of table public.lines is not trusted/),
    'a new index has the function of a stranger': refuses(shop,
      `create function odd(int) returns int language sql immutable return $1 % 2; alter function odd owner to stranger;
       create index on lines (odd(id))`, 'drop function odd cascade', /the owner of function public.odd\(integer\) is not trusted/),
    'trust_role replaces the group': builds(shop, `select rowbell.trust_role('shop')`, 'revoke rowbell_trusted from shop'),
    'trust_role is taken back': refuses(shop, `select rowbell.trust_role('shop', false)`, 'grant rowbell_trusted to shop', untrusted),
  });
});

test('warm column grants', async t => {
  const shop = await openShop(t, tables());
  await shop.sql(`revoke select on orders, lines from readers; grant select on orders, lines to dispatcher;
    grant select (id, tenant, total) on orders to typer, partner; grant select (id, order_id, sku) on lines to typer, partner`);
  /** @type {(role: string, what: string, error: RegExp) => Case} */
  const loses = (role, what, error) => refuses(shop, `revoke select ${what} from ${role}`, `grant select ${what} to ${role}`, error);
  await runWarm(t, shop, {
    'the type loses a column of the root': loses('typer', '(total) on orders', /^objects.orders: .*typer may not read column total/),
    'the type loses a joined column': loses('typer', '(sku) on lines', /^objects.orders: .*typer may not read column sku/),
    'the subscriber loses a joined column': loses('partner', '(sku) on lines', /^a: .*partner may not read .*sku/),
  });
});

test('warm types', async t => {
  const shop = await openShop(t, tables()), { sql, gets } = shop;
  const addLine = (/** @type {string} */ key) => `insert into lines (order_id) values (${key});`;
  const getsLine = (/** @type {string} */ key) => gets({ a: [updated(key, { lines: [LINE, LINE] })] });
  await runWarm(t, shop, {
    'another join': builds(shop, source({ join: ['lines.sku', 'lines.wait'] }), source(), { lines: [{ ...LINE, wait: 'P1D' }] }),
    'other columns': builds(shop, source({ columns: ['total', 'status'] }), source(), PAID),
    'another condition': key => during(shop, source({ condition: '$.new.total > 9' }), source(), async () => {
      await shop.order();
      await sql(`update orders set total = 10 where id = ${key}`);
      await gets({ a: [updated(key, { total: 10 })] });
    }),
    'no condition, and lines change alone': key => during(shop, source(UNCONDITIONAL), source(), async () => {
      await sql(`insert into lines (order_id) values (${key}), (null)`);
      await getsLine(key);
      const other = await shop.order();
      await gets({ a: [created(other)] });
      await sql(`update lines set order_id = ${other} where order_id = ${key}`);
      await gets({ a: [updated(key, { lines: [] }), updated(other, { lines: [LINE, LINE, LINE] })] });
    }),
    'a line commits with the loss of the condition': key =>
      during(shop, source(UNCONDITIONAL) + addLine(key), source(), () => getsLine(key)),
    async 'a line is written before the loss of the condition, and commits after it'(key) {
      const writer = await shop.connect();
      await writer(`begin; ${addLine(key)}`);
      await during(shop, source(UNCONDITIONAL), source(), () => writer('commit').then(() => getsLine(key)));
    },
    async 'a line that the relay has passed before the loss of the condition makes no event'(key) {
      shop.sh('rowbell subscription pause objects.orders');
      await sql(addLine(key));
      await shop.untilNone('the relay has passed the line', 'select from rowbell.events where fanned_out_at is null');
      await during(shop, source(UNCONDITIONAL), source(), () => {
        shop.sh('rowbell subscription resume objects.orders');
        return gets({});
      });
    },
    async 'the stream is turned on, and has a line as a change of its order'(key) {
      await until('the stream is on', async () => (await sql('select rowbell.set_stream(true) as state'))[0].state === 'on');
      await sql(addLine(key));
      await gets({});
      assert.deepEqual(await sql(`select key, scope from rowbell.stream_log where name = 'orders'`), [{ key, scope: 'a' }]);
    },
  });
});

test('warm partitions', async t => {
  /** @type {(table: string, from: number) => string} */
  const partition = (table, from) =>
    `set role shop; create table ${table}_${from} partition of ${table} for values from (${from}) to (${from + 100}); reset role;`;
  const shop = await openShop(t, tables({ partitioned: partition('orders', 0) + partition('lines', 0) })), { sql, gets } = shop;
  const touch = (/** @type {string} */ key) => sql(`update orders set status = status || '!' where id = ${key}`);
  await runWarm(t, shop, {
    async 'the root has a new partition'() {
      await sql(partition('orders', 100));
      await gets({ a: [created(await shop.order('100'))] });
      await sql(PUBLISH);
      await gets({ a: [created(await shop.order('101'))] });
    },
    'a partition of lines is added, detached and attached': unnoticed(shop, async key => {
      const both = [LINE, { sku: 'far' }];
      for (const [change, lines] of Object.entries({
        [`${partition('lines', 100)} insert into lines values (100, ${key}, 'far')`]: both,
        'alter table lines detach partition lines_100': [LINE],
        'alter table lines attach partition lines_100 for values from (100) to (200)': both,
      })) {
        await sql(change);
        await touch(key);
        await gets({ a: [updated(key, { lines })] });
      }
    }),
    'a partition has a new owner': refuses(shop, 'alter table lines_0 owner to stranger', 'alter table lines_0 owner to shop',
      /the owner of table public.lines_0 is not trusted/),
    'a new partition is of a stranger': unnoticed(shop, refuses(shop, `${partition('lines', 200)} alter table lines_200 owner to stranger`,
      'alter table lines detach partition lines_200', /the owner of table public.lines_200 is not trusted/)),
  });
});

test('warm text keys', async t => {
  const shop = await openShop(t, tables({ keyType: 'text' }), UNCONDITIONAL), { sql, gets } = shop;
  await runWarm(t, shop, Object.fromEntries(['01', 'NULL', ` it's "a/b", {é}\\%s`].map(id => [id, async () => {
    const key = encodeURIComponent(await shop.order(id)).replace("'", '%27');
    await gets({ a: [created(key)] });
    await sql(`update lines set sku = 'x' where order_id = $$${id}$$`);
    await gets({ a: [updated(key, { lines: [{ sku: 'x' }] })] });
    await sql(`delete from orders where id = $$${id}$$`);
    await gets({ a: [deleted(key, { lines: [{ sku: 'x' }] })] });
  }])));
});

test('warm parent scopes', async t => {
  const shop = await openShop(t, `create table stores (id int primary key, tenant text);
    insert into stores values (1, 'a'), (2, 'b');
    create table orders (id int primary key, store_id int default 1 references stores, status text, total numeric);
    create table lines (id serial primary key, order_id int references orders, sku text default '07');
    create index on orders (store_id); create index on lines (order_id); reset role;
    select rowbell.publish_table('stores', '{"scope": "tenant", "include": ["tenant"], "net": true}'),
           rowbell.publish_table('orders', '{"include": ["store_id", "total"], "net": true}'),
           rowbell.publish_table('lines', '{"include": ["order_id", "sku"], "net": false}')`, { ...UNCONDITIONAL, scope: 'stores.tenant' });
  const { sql, gets } = shop;
  await runWarm(t, shop, {
    async 'an order gets the parent of another tenant'(key) {
      await sql(`update orders set store_id = 2 where id = ${key}`);
      await gets({ a: [deleted(key)], b: [created(key)] });
      await sql(`delete from lines where order_id = ${key}`);
      await gets({ b: [updated(key, { lines: [] })] });
    },
    'SELECT on the parent is revoked': refuses(shop, 'revoke select on stores from readers', 'grant select on stores to readers',
      /^objects.orders: .*table (public.)?stores: grant select on public.stores to/),
    'the parent has a new owner': refuses(shop, 'alter table stores owner to stranger', 'alter table stores owner to shop',
      /the owner of table public.stores is not trusted/),
    async 'the parent moves at the same time, so no tenant gets the order'() {
      const mover = await shop.connect();
      await mover(`begin; update stores set tenant = 'a' where id = 2`);
      shop.sh('rowbell subscription pause objects.orders');
      await sql(`insert into orders values (100, 2, 'paid', 1)`);
      await mover('commit');
      shop.sh('rowbell subscription resume objects.orders');
      assert.deepEqual(await shop.settled(), []);
      assert.match((await shop.poisoned()).join('\n'), /^objects.orders: .*tenant.*$/);
    },
  });
});

test('warm kills: each change keeps one id, and its place in the order (G3, G4, G9)', async t => {
  const shop = await openShop(t, tables()), { sql, deliveries } = shop;
  await shop.addWebhook('row', 'orders.*', 'a', { include: ['total'] });
  await shop.addWebhook('ordered', 'order.paid', 'a', { ordered: true });
  const programs = /** @type {const} */ (['dispatcher', 'relay', 'dispatcher', 'relay']), kills = programs.map(shop.start);
  /** @type {number[][]} */
  const committed = Array.from({ length: 5 }, () => []);
  for (const key of committed.keys()) await shop.order(String(key));
  await shop.settled();

  let total = 100;
  async function changeOrders() {
    for (const key of [...committed.keys(), ...committed.keys()]) {
      committed[key].push(++total);
      await sql(`update orders set total = 1 where id = ${key}; update orders set total = ${total} where id = ${key}`);
    }
  }
  const cutSessions = () => sql(`select pg_terminate_backend(pid) from pg_stat_activity
    where datname = current_database() and usename in ('relay', 'dispatcher') and state = 'active'`);
  const faults = programs.flatMap((program, i) => [cutSessions, async () => { await kills[i](); shop.start(program); }]);
  for (const fault of faults) {
    await changeOrders();
    await fault();
    const [{ latest }] = await sql(`select (now() + interval '30 s')::text as latest`);
    await changeOrders();
    await until('the processes work again', async () => {
      // Ends the leases from before the fault, instead of waiting 30 seconds for them.
      await sql(`update rowbell.jobs set lease_until = now() where (subscription_id, event_seq) in (
        select subscription_id, event_seq from rowbell.jobs where lease_until between now() and '${latest}' for update skip locked)`);
      return deliveries.some(({ path, data }) => path === 'ordered' && data.object.total === total);
    });
  }
  const arrived = await shop.settled();
  assert.deepEqual(await shop.poisoned(), []);
  for (const webhook of ['a', 'row', 'ordered']) {
    const copies = arrived.filter(({ path }) => path === webhook), byId = new Map(copies.map(({ id, data }) => [id, data]));
    for (const { id, data } of copies) assert.deepEqual(data, byId.get(id));
    const events = [...byId.values()];
    if (webhook !== 'ordered') events.sort((a, b) => (a.version < b.version ? -1 : 1));
    const totals = committed.map((_, key) => events.filter(data => data.key === String(key)).map(data => (data.object ?? data.new).total));
    assert.deepEqual({ [webhook]: totals }, { [webhook]: committed });
  }
});
