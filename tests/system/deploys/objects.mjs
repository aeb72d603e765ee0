// The checks of a story whose orders have `net`, and are the root of the object types order.changed and payment.made.
import assert from 'node:assert/strict';

export const OBJECT_TYPE = 'order.changed';
export const PAID_TYPE = 'payment.made';
export const UNCOMMITTED = 'draft'; // a status that each transaction overwrites

// Places an order for the tenant `a` as an ORM does, in several writes. Then another transaction changes only a line.
// Each must be one event, under the first names of the columns, for the file's webhook and for the customer's endpoint.
export async function checkObjects(site, { id, tenant, customer, status, total, name }, key, settle) {
  const [buyer] = await site.admin(`select ${name} as name from customers where id = 1`), expected = [];
  async function commit(sql, op, skus) {
    await site.writers[0](sql);
    await settle();
    expected.push({ op, object: { status: 'paid', total: 69, customers: buyer, lines: skus.map(sku => ({ sku })) } });
    for (const receiver of ['/objects', '/customer']) {
      const events = new Map(site.requests
        .filter(({ path, body }) => path === receiver && body.type === OBJECT_TYPE && body.data.key === String(key))
        .map(({ body }) => [body.id, { op: body.data.op, object: body.data.object }]));
      assert.deepEqual({ [receiver]: [...events.values()] }, { [receiver]: expected });
    }
  }
  await commit(`insert into orders (${id}, ${tenant}, ${customer}, ${status}, ${total}) values (${key}, 'b', 1, '${UNCOMMITTED}', 0);
    insert into lines (order_id, sku) values (${key}, 'anvil'), (${key}, 'rope');
    update orders set ${tenant} = 'a' where ${id} = ${key};
    update orders set ${status} = 'paid', ${total} = 69 where ${id} = ${key}`, 'create', ['anvil', 'rope']);
  await commit(`delete from lines where order_id = ${key} and sku = 'anvil'`, 'update', ['rope']);
  const payments = new Map(site.requests
    .filter(({ path, body }) => path === '/objects' && body.type === PAID_TYPE && body.data.key === String(key))
    .map(({ body }) => [body.id, body.payment])); // a member of the type's body
  assert.deepEqual([...payments.values()], [{ id: key }]);

  const received = [...site.requests, ...await site.messages()];
  assert.deepEqual(received.filter(message => JSON.stringify(message).includes(UNCOMMITTED)), []);
}
