// An expression may not read an unpublished table that has the tenant's column.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { HANG, project } from './project.mjs';

const OPTIONS = { ...HANG, ...LONG };
const SHOP = `create table shops (tenant text primary key, code text); create table orders (id int primary key, tenant text, code text);
  create table lines (id int primary key, order_id int references orders, code text); create index on lines (order_id);
  create table coupons (tenant text references shops, code text, note text, order_id int references orders, primary key (tenant, code));
  create table countries (id int primary key, code text, note text)`;
const REFUSED = /table public.coupons has the tenant's column tenant, but is not published.*publish it with the scope tenant/;
const note = table => `select note from ${table} where code = new.code`;
const file = (tables, type) => `tables: {${tables}}\ntypes: {saved: {columns: [code], ${type}}}`;
const ORDERS = 'orders: {scope: tenant}';

test('tenant reads: an unpublished table of tenants is refused until it is published', OPTIONS, async t => {
  for (const [tables, type] of [
    [ORDERS, `from: orders, compute: {note: ${note('coupons')}}`],
    [ORDERS, `from: orders, track: {where: exists (select from coupons where order_id = new.id)}`],
    [`${ORDERS}, lines: {}`, `from: lines, scope: orders.tenant, compute: {note: ${note('coupons')}}`],
    ['shops: {scope: tenant}', `from: shops, compute: {note: ${note('coupons')}}`],
  ]) {
    const p = await project(t, SHOP);
    await p.refuses(file(tables, type), REFUSED);
    await p.apply(file(`${tables}, coupons: {scope: tenant}`, type));
  }
});

test('tenant reads: a shared table is read, until a migration gives it the tenant\'s column', OPTIONS, async t => {
  const type = `from: orders, compute: {note: ${note('countries')}}`;
  await (await project(t, SHOP)).apply(file('orders: {scope: id}', type)); // both have `id`, which means nothing
  const p = await project(t, SHOP);
  await p.apply(file(ORDERS, type));
  p.sql('alter table countries add tenant text');
  assert.match(p.sql('select detail from rowbell.doctor()'), /table public.countries has the tenant's column tenant/);
  await p.apply(file(`${ORDERS}, countries: {}`, type));
  assert.doesNotMatch(p.sql('select detail from rowbell.doctor()'), /tenant's column/);
});
