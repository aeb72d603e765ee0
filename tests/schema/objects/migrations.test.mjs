// What a deploy is told when a migration has broken a type, or when a right is missing.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HANG, project } from '../../cli/apply/project.mjs';
import { psql } from '../../support/world.mjs';

const SCHEMA = `create table shops (id int primary key, tenant text);
  create table users (id int primary key, tenant text, email text, gone boolean);
  create table orders (id int primary key, tenant text, user_id int references users, status text, total int);
  create table lines (id int primary key, order_id int references orders, sku text);
  create table notes (id int primary key, shop_id int references shops);
  create index on orders (user_id); create index on lines (order_id); create index on notes (shop_id)`;
const tables = {
  shops: { scope: 'tenant', include: ['id'], net: true },
  users: { scope: 'tenant', soft_delete: 'gone' },
  orders: { scope: 'tenant', include: ['status', 'total'], net: true },
  lines: { include: ['order_id'] },
  notes: { include: ['shop_id'], net: true },
};
const types = {
  paid: { from: 'orders', columns: ['total'], join: ['lines.sku', 'users.email'], condition: '$.new.status == "paid"' },
  noted: { from: 'notes', scope: 'shops.tenant' },
};
const subscriptions = { mail: { kind: 'worker', types: ['paid'] } };
const file = (more = {}) => JSON.stringify({ tables, types, ...more }, null, 1);
/** @param {import('node:test').TestContext} t */
async function applied(t) {
  const p = await project(t, `${SCHEMA}; select rowbell.apply('${file()}')`, { roles: false, prepared: true });
  await p.apply(file());
  return p;
}

const GONE = {
  paid: ['orders.total', 'orders.status', 'orders.user_id', 'orders.tenant', 'orders', 'lines.sku', 'lines.order_id',
    'lines.id', 'lines', 'users.id', 'users.gone'],
  noted: ['notes.shop_id', 'shops.tenant', 'shops'],
};
for (const [type, names] of Object.entries(GONE)) {
  for (const name of names) {
    test(`broken types: without ${name}, a deploy fails, and --skip-broken applies the rest`, HANG, async t => {
      const p = await applied(t), [table, column] = name.split('.');
      p.sql(column ? `alter table ${table} drop ${column} cascade` : `drop table ${table} cascade`);
      const named = new RegExp(`rowbell.yaml:\\d+: type ${type}: .*${table}`);
      p.write(file({ tables: {} }));
      assert.match((await p.exits(2, 'plan')).error, named);
      await p.refuses(file({ subscriptions }), named);
      assert.throws(() => p.sh(`psql -X -v ON_ERROR_STOP=1 <<'END'\nselect rowbell.apply('${file()}')\nEND`), /ERROR: +rowbell/);
      const { out, error } = await p.exits(0, 'apply', '--skip-broken');
      assert.match(error, new RegExp(`type ${type}: skipped until this is fixed`));
      assert.match(out, /add subscription mail/);
      assert.doesNotMatch((await p.exits(0, 'apply', '--skip-broken')).out, /matches/);
    });
  }
}

test('broken types: a renamed table or scope is skipped, but no entry that the file changes', HANG, async t => {
  const p = await applied(t);
  p.sql('alter table orders rename tenant to account; alter table lines rename to items; alter table users drop email');
  await p.refuses(file(), /table lines: there is no such table/);
  assert.equal((await p.exits(0, 'apply', '--skip-broken')).error.match(/skipped/g)?.length, 3);
  for (const wrong of [{ tables: { ...tables, orders: { ...tables.orders, webhook: false } } },
    { tables: { ...tables, typo: {} } }, { tables: { ...tables, shops: { scope: 'tenant', net: false } } },
    { types: { ...types, paid: { ...types.paid, webhook: true } } }, { types: { ...types, other: types.paid } }]) {
    await p.refuses(file(wrong), /rowbell.yaml:\d+: \w+ \S+: (?!skipped)/, '--skip-broken');
  }
});

test('broken types: a read-only plan fails too, and a file that publishes the table again passes', HANG, async t => {
  const p = await applied(t);
  await p.exits(0, 'table', 'unpublish', 'users');
  await p.apply(file());
  p.sql('alter table lines drop sku');
  p.env.PGOPTIONS = '-c default_transaction_read_only=on';
  assert.match((await p.exits(2, 'plan')).error, /type paid: .*sku/);
});

for (const roles of [true, false]) {
  test(`broken types: the dispatcher's missing rights are named in advance, ${roles ? 'with' : 'without'} roles`, HANG, async t => {
    const p = await project(t, SCHEMA, { roles }), admin = (/** @type {string} */ sql) => psql(p.superuserUrl, sql);
    admin(`create role "Sender" login password '${p.env.PGPASSWORD}' ${roles ? 'in role rowbell_dispatcher' : ''};
      grant select on orders to "Sender"; grant select (id, email) on users to "Sender"; revoke usage on schema public from public;
      grant usage on schema public to you`);
    if (!roles) p.sql("select rowbell.grant_group('rowbell_dispatcher', 'Sender')");
    const dispatch = () => p.sh(`rowbell-dispatcher --once --database-url ${p.url.replace('//you:', '//Sender:')}`);
    const needed = /type paid.*grant select on public.lines, public.users to "Sender"/;
    p.write(file({ subscriptions }));
    const group = roles ? 'rowbell_dispatcher' : '"Sender"';
    assert.match((await p.exits(5, 'plan')).out, new RegExp(`wider access: grants select on public.lines to ${group}`));
    await p.exits(0, 'apply');

    // Unlike apply, set_type_source grants nothing.
    admin(`revoke select on lines, users, shops, notes from ${group}; revoke usage on schema public from ${group};
      grant select (id, email) on users to "Sender"`);
    const setSources = () => p.sh(`psql -qX -o /dev/null -c "select rowbell.set_type_source(t.type, o.source)
      from rowbell.object_types o join rowbell.event_types t on t.id = o.type_id" 2>&1 | { grep poisoned || true; }`);
    const error = setSources();
    assert.match(error, needed);
    assert.match(error, /type noted.*grant select on public.shops to/);

    // Once a dispatcher has run, another login of the group no longer counts.
    admin(`create role idle login in role pg_read_all_data; select rowbell.grant_group('rowbell_dispatcher', 'idle')`);
    assert.equal(setSources(), '');
    admin(`set role "Sender"; select rowbell.heartbeat('rowbell-dispatcher', 1, 'host', 1, '', null, 0, 'schema_version 58')`);
    assert.match(setSources(), needed);
    assert.match(p.sql('select * from rowbell.doctor()'), /object type cannot work.*to "Sender"/);

    for (const [grant] of error.matchAll(/grant [^;\n]+/g)) admin(grant);
    assert.equal(setSources(), '');
    assert.equal((await p.exits(0, 'apply')).error, '');
    p.sql("insert into orders values (1, 'acme', null, 'paid', 5)");
    p.sh('rowbell-relay --once');
    dispatch();
    p.sh('rowbell-relay --once');
    assert.equal(p.sql("select type from rowbell.worker_fetch('mail', 1, '1 hour')"), 'paid');

    p.sql('alter table users enable row level security; revoke select on lines from you');
    assert.match((await p.exits(0, 'apply')).error, /type paid.*grant select on public.lines to you; .*security of public.users/);
    const refused = await p.exits(1, 'subscription', 'preview', '--type', 'paid', '--key', '1');
    assert.match(refused.error, /grant select on public.lines to you\n$/);
  });
}
