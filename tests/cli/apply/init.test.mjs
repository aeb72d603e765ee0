// rowbell init, and plan before the schema is installed.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { load } from 'js-yaml';
import { LONG } from '../../support/long.mjs';
import { blocks, freePort, until } from '../../support/world.mjs';
import { HANG, project, summary } from './project.mjs';

const SHOP = `create table organizations (id int primary key, name text);
  create table users (id int primary key, organization_id int not null references organizations, password text);
  create table customers (id int primary key, organization_id int not null references organizations, email text);
  create table orders (id int primary key, organization_id int not null references organizations,
    customer_id int not null references customers, total numeric);
  create table lines (id int primary key, order_id int not null references orders on delete cascade, sku text);
  create table invoices (id int primary key, order_id int references orders);
  create table addresses (id int primary key, customer_id int not null references customers, street text);
  create table address_notes (id int primary key, address_id int not null references addresses);
  create table transfers (id int primary key, giver int references organizations, taker int references organizations);
  create table countries (code text primary key);
  create table schema_migrations (version text primary key);
  create table django_content_type (id int primary key);
  create table sessions (sid text primary key, sess json);
  create index on lines (order_id)`;
const BARE = { migrated: false, roles: false }, LONG_HANG = { ...HANG, ...LONG };

const proposal = async (p, ...words) => (await p.exits(0, 'init', '--file', '-', ...words)).out;
const tenants = async (p, ...words) =>
  Object.fromEntries(JSON.parse((await p.exits(0, 'init', '--json', ...words)).out).map(({ table, tenant }) => [table, tenant]));
const applies = (p, text) => p.apply(text, '--migrate', '--no-roles');
// Takes every choice of a child.
const withChildren = text => text.replace(/^( +)# (?!scope:|[A-Z][a-z]+ |give )/gm, '$1');

test('init: the guide\'s commands lead from a database to a change on the stream', HANG, async t => {
  const p = await project(t, `${SHOP}; insert into organizations values (1); insert into customers values (1, 1);
    insert into orders values (7, 1, 1)`, BARE);
  const [list, init, dev] = blocks('docs/start/init.md', 'sh').flatMap(block => block.trim().split('\n'));
  assert.match(p.sh(list), /^orders +organization_id +lines *$/m);
  p.sh(`cd ${p.folder}; ${init}`);
  assert.equal(readFileSync(`${p.folder}/rowbell.yaml`, 'utf8').trim(), blocks('docs/start/init.md', 'yaml')[0].trim());
  assert.equal(p.sql("select to_regnamespace('rowbell')"), '');

  const port = await freePort();
  const running = spawn('bash', ['-c', `exec env ROWBELL_LISTEN=127.0.0.1:${port} ${dev}`], { cwd: p.folder, env: p.env });
  let printed = '', streamed = '';
  for (const output of [running.stdout, running.stderr]) output.on('data', text => { printed += text; });
  const ended = once(running, 'close');
  try {
    await until('dev is ready', () => assert.equal(running.exitCode, null, printed) || printed.includes('Rowbell is ready'));
    const { body } = await fetch(`http://127.0.0.1:${port}/events`);
    p.sql("insert into lines values (1, 7, 'anvil')");
    for await (const text of body.pipeThrough(new TextDecoderStream())) {
      if ((streamed += text).includes('{"table":"orders","key":"7","op":"update"}')) break;
    }
    assert.match(streamed, /"table":"orders"/);
    assert.doesNotMatch(p.sql('select e, v from rowbell.events e, rowbell.event_values v'), /anvil/);
  } finally {
    running.kill('SIGTERM');
    await ended;
  }
});

test('init: it lists the application\'s tables with their tenants, and needs only to read', LONG_HANG, async t => {
  const p = await project(t, SHOP, BARE);
  p.env.PGOPTIONS = '-c default_transaction_read_only=on';
  assert.deepEqual(await tenants(p), {
    address_notes: null, addresses: 'customers.organization_id', countries: null, customers: 'organization_id', invoices: null,
    lines: 'orders.organization_id', orders: 'organization_id', organizations: 'id', transfers: 'giver? taker?', users: 'organization_id',
  });
});

test('init: apply accepts the file for all tables, also with each choice taken', LONG_HANG, async t => {
  const p = await project(t, SHOP, BARE), all = await proposal(p, ...Object.keys(await tenants(p)), 'orders');
  assert.deepEqual(load(all).types['addresses.changed'], { from: 'addresses', scope: 'customers(customer_id).organization_id', columns: 'id' });
  assert.match(all, /transfers:\n.*Does one of.*\n +# scope: giver\n +# scope: taker\n/);
  assert.match(all, /address_notes:\n.*No column was found/);
  const some = withChildren(await proposal(p, 'organizations', 'orders', 'customers'));
  assert.deepEqual(Object.values(load(some).types).map(type => type.join), [['lines[order_id].id', 'invoices[order_id].id'], ['addresses[customer_id].id']]);
  await applies(p, some);
  await applies(await project(t, SHOP, BARE), all);
});

test('init: it proposes no tenant where there is none, and asks where a name is not enough', LONG_HANG, async t => {
  const p = await project(t, `create table users (id int primary key); create table posts (id int primary key, author_id int not null references users);
    create table comments (id int primary key, post_id int not null references posts, author_id int references users);
    create table accounts (id int primary key); create table entries (id int primary key, account_id int not null references accounts);
    create table budgets (id int primary key, account_id int not null references accounts)`, BARE);
  assert.deepEqual(await tenants(p), { accounts: 'id?', budgets: 'account_id?', comments: null, entries: 'account_id?', posts: null, users: null });
  assert.doesNotMatch(await proposal(p, 'posts'), /scope:/);
  assert.deepEqual(load(await proposal(p, 'entries')).tables, { entries: null });
  assert.deepEqual(load(await proposal(p, 'entries', '--scope', 'account_id')).tables, { entries: { scope: 'account_id' } });
  assert.match((await p.exits(2, 'init', 'entries', '--scope', 'acount_id')).error, /no table has a column acount_id/);
  p.sql('alter table users add account_id int not null references accounts');
  assert.equal((await tenants(p)).posts, 'users.account_id');
});

const SAAS = `create table organizations (id int primary key, slug text unique); create table users (id int primary key);
  create table memberships (id int primary key, user_id int not null references users, organization_id int not null references organizations);
  create table projects (id int primary key, organization_id int not null references organizations);
  create table tasks (id int primary key, author_id int not null references users, project_id int not null references projects);`;
const OWN = 'organization_id', PARENTS = 'projects.organization_id';

for (const [name, schema, expected] of [
  ['a user\'s present organization', `${SAAS} alter table users add current_organization_id int not null references organizations`,
    { users: 'current_organization_id?', tasks: PARENTS }],
  ['an author and a project', `${SAAS} alter table users add organization_id int references organizations`, { users: OWN, tasks: PARENTS }],
  ['a shared row', `${SAAS} create table shares (id int primary key, project_id int not null references projects, shared_with_org_id int references organizations)`,
    { shares: PARENTS }],
  ['slugs beside ids', `${SAAS} create table bills (organization_id text references organizations (slug)); create table logs (org_id int)`,
    { projects: OWN, bills: `${OWN}?`, logs: 'org_id?' }],
  ['forced row security', `${SAAS} alter table organizations force row level security`, { organizations: 'id', projects: OWN }],
  ['Supabase', `${SAAS} create schema auth; create table auth.instances (); create table auth.identities ()`, { projects: OWN, 'auth.identities': undefined }],
  ['a login\'s directory', `create table users (id int primary key, azure_tenant_id text not null);
    create table posts (user_id int not null references users); create table likes (user_id int not null references users)`, { users: null, posts: null }],
  ['one company\'s customers', `create table organizations (id int primary key); create table users (id int primary key);
    create table deals (organization_id int not null references organizations); create table people (organization_id int not null references organizations)`,
  { deals: `${OWN}?` }],
]) {
  test(`init: it is not misled by ${name}`, LONG_HANG, async t => {
    const p = await project(t, schema, BARE), listed = await tenants(p);
    assert.deepEqual(Object.fromEntries(Object.keys(expected).map(table => [table, listed[table]])), expected);
    await proposal(p, ...Object.keys(listed));
  });
}

test('init: it joins no secret key, and nothing that apply would refuse', LONG_HANG, async t => {
  const p = await project(t, `create table users (id int primary key); create table user_resets (token text primary key, user_id int not null references users);
    create type color as enum ('red'); create table paints (id color primary key);
    create table paint_cans (id int primary key, paint_id color not null references paints); create table later (id int primary key deferrable)`, BARE);
  assert.deepEqual(load(await proposal(p, 'users', 'paints')), { tables: { users: null, paints: null } });
  assert.match((await p.exits(2, 'init', 'later')).error, /deferrable/);
  assert.match((await p.exits(2, 'init', '--scope', 'nope')).error, /no table has a column nope/);
});

test('init: it proposes soft_delete for the columns of frameworks', LONG_HANG, async t => {
  const columns = { 'deleted_at timestamptz': 'deleted_at', '"deletedAt" timestamp': 'deletedAt', 'discarded_at timestamp': 'discarded_at',
    'is_deleted boolean not null': 'is_deleted', 'deleted boolean, deleted_on date': 'deleted_on', 'deleted_at timestamptz not null': undefined,
    'deleted_at bigint': undefined, 'deleted_by int, undeleted_at date': undefined };
  const names = Object.keys(columns).map((_, nth) => `t${nth}`);
  const p = await project(t, `${Object.keys(columns).map((column, nth) => `create table t${nth} (id int primary key, ${column});`).join('')}
    create table t0_lines (id int primary key, t0_id int not null references t0, deleted_at timestamptz);
    create table notes (id int primary key, t0_id int references t0, deleted_at timestamptz)`, BARE);
  const text = withChildren(await proposal(p, ...names)), { tables } = load(text);
  assert.deepEqual([...names, 't0_lines', 'notes'].map(name => tables[name]?.soft_delete), [...Object.values(columns), 'deleted_at', 'deleted_at']);
  await applies(p, text);
});

for (const [name, schema, root, joins] of [
  ["a child's key is a time without a zone", 'create table task_versions (task_id int references tasks, at timestamp, primary key (task_id, at))',
    'tasks', ['task_versions[task_id].at']],
  ["the root's key is one", `create domain moment as timestamp; create table days (at moment primary key);
    create table day_notes (id int primary key, day moment not null references days)`, 'days', ['day_notes[day].id']],
  ['a child refers to the tenant under another name', `create table task_offers (id int primary key, task_id int not null references tasks, seller int references organizations);
    create table task_notes (id int primary key, task_id int not null references tasks, organization_id int references organizations, seller int references organizations)`,
  'tasks', ['task_notes[task_id].id']],
]) {
  test(`init: apply accepts its file if ${name}`, LONG_HANG, async t => {
    const p = await project(t, SAAS + schema, BARE), text = await proposal(p, root);
    assert.deepEqual(load(text).types[`${root}.changed`].join, joins);
    await applies(p, text);
  });
}

test('init: names stay names, and keys may have several columns', LONG_HANG, async t => {
  const p = await project(t, `create table "Workspace" (id int primary key);
    create table "Order" (id int primary key, "workspaceId" int not null references "Workspace");
    create table "Order: #\${HOME} é" ("line id" int primary key, "order.id" int not null references "Order");
    create schema billing; create table "null" (tenant text, id int, "workspaceId" int, primary key ("workspaceId", id));
    create table billing."null" (id int primary key, "workspaceId" int not null, of int not null, foreign key ("workspaceId", of) references "null");
    create table keyless ("workspaceId" int references "Workspace");
    create table "two\nlines" (id int primary key, "orderId" int not null references "Order"); create view seen as select 1`, BARE);
  const text = await proposal(p, '"Order"', '"null"', 'keyless');
  await applies(p, text);
  assert.equal(p.sql('select string_agg(name, \'|\' order by name collate "C") from rowbell.published'), 'Order|Order:_#${HOME}_é|billing_null|keyless|null');
  assert.deepEqual(Object.values(load(text).tables).map(table => table?.scope), ['workspaceId', 'workspaceId', 'workspaceId', undefined, undefined]);
  assert.match((await p.exits(1, 'init', 'order')).error, /did you mean 'public."Order"'/);
  for (const name of ['seen', '"two\nlines"']) assert.match((await p.exits(2, 'init', name)).error, /init cannot propose/);
  assert.match((await p.exits(2, 'init', 'keyless')).error, /rowbell.yaml exists/);
  assert.equal(readFileSync(`${p.folder}/rowbell.yaml`, 'utf8'), text);
});

test('plan: before the schema is installed, it finds mistakes and leaves nothing behind', LONG_HANG, async t => {
  const p = await project(t, SHOP, { migrated: false });
  const state = () => p.sh('pg_dump | grep -v restrict; psql -XAtc "select rolname from pg_roles where rolname ~ \'^rowbell\' order by 1"'), before = state();
  await p.exits(0, 'init', 'orders');
  assert.deepEqual(summary(await p.plan()).sort(), ['add table public.lines', 'add table public.orders', 'add type orders.changed']);
  assert.match((await p.exits(5, 'plan')).error, /run rowbell apply --migrate, with --no-roles/);
  p.write('tables: {orders: {scope: tenant}}');
  assert.match((await p.exits(2, 'plan')).error, /rowbell.yaml:1: .*column tenant .* does not exist/);
  assert.equal(state(), before);
  p.sql('create schema rowbell');
  await p.exits(4, 'plan');
});

test('init: a thousand tables', LONG_HANG, async t => {
  const p = await project(t, `create table tenants (id int primary key); create table t0 (id int primary key)`, BARE);
  p.sh(`psql -qX <<'END'
select format('create table t%s (id int primary key, tenant_id int not null references tenants, up int not null references t%s, user_id int)',
              n, n / 2) from generate_series(1, 1000) as n \\gexec
END`);
  const before = performance.now(), listed = await tenants(p);
  t.diagnostic(`${Math.round(performance.now() - before)} ms`);
  assert.equal(Object.values(listed).filter(tenant => tenant === 'tenant_id').length, 1000);
  assert.equal(Object.keys(load(await proposal(p, ...Object.keys(listed))).tables).length, 1002);
});
