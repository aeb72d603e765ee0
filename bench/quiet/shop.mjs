// The shop's tables, and its kinds of order: what a transaction writes, and what must arrive.
import { createHmac } from 'node:crypto';

/**
 * @typedef {object} Kind
 * @property {string} type of the event
 * @property {object} file rowbell.yaml
 * @property {(id: number) => string} writes
 * @property {object} [options] of each endpoint, if it sends webhooks
 * @property {(id: number) => object} [values] in the webhook
 */

export const TENANTS = 1000;
export const CONCURRENCY = 8; // of each worker in Node
export const FIRST_ORDERS = 5000;
export const TABLES = `
    create table orders (id bigint primary key, tenant text not null, status text, total numeric);
    create table lines (id bigint generated always as identity primary key, order_id bigint references orders, sku text);
    create index on lines (order_id);
    insert into orders select i, i % ${TENANTS}, 'paid', 1 from generate_series(1, ${FIRST_ORDERS}) i;
    insert into lines (order_id, sku) select id, generate_series(1, 3) from orders`;
export const STATEMENTS = `
    prepare place as insert into orders values ($1, $2, $3, $4);
    prepare fill as insert into lines (order_id, sku) values ($1, $2), ($1, $3), ($1, $4);
    prepare pay as update orders set status = 'paid', total = $2 where id = $1`;

/** @param {number} id */
export const tenantOf = (id) => `${(id * 7919) % TENANTS}`;
/** @param {number} id */
const totalOf = (id) => (id % 90) + 0.5;
/** @param {number} id */
const skusOf = (id) => ['anvil', 'rope', 'magnet'].map((name) => name + id);
/** @param {number} id */
const placePaid = (id) => `execute place (${id}, '${tenantOf(id)}', 'paid', ${totalOf(id)})`;

const orders = { scope: 'tenant', include: ['status', 'total'] };

/** @type {Record<string, Kind>} */
export const KINDS = {
    object: {
        type: 'order.paid',
        file: {
            tables: { orders: { scope: 'tenant' }, lines: {} },
            types: { 'order.paid': { webhook: true, from: 'orders', becomes: { status: 'paid' }, columns: ['total'], join: ['lines.sku'] } },
        },
        options: {},
        writes: (id) => `execute place (${id}, '${tenantOf(id)}', 'open', 0);
                         execute fill (${id}, '${skusOf(id).join("', '")}'); execute pay (${id}, ${totalOf(id)})`,
        values: (id) => ({ total: totalOf(id), lines: skusOf(id).map((sku) => ({ sku })) }),
    },
    row: {
        type: 'orders.create',
        file: { tables: { orders } },
        options: { include: orders.include, condition: '$.new.status == "paid"' },
        writes: placePaid,
        values: (id) => ({ total: totalOf(id), status: 'paid' }),
    },
    job: {
        type: 'orders.create',
        file: { tables: { orders: { scope: 'tenant' } }, subscriptions: { billing: { kind: 'worker', types: ['orders.create'] } } },
        writes: placePaid,
    },
    stream: { type: 'orders.create', file: { tables: { orders: { scope: 'tenant' } } }, writes: placePaid },
};

/** As in Standard Webhooks. @type {(key: Buffer, headers: Record<string, unknown>, body: string) => string} */
export const signature = (key, headers, body) =>
    `v1,${createHmac('sha256', key).update(`${headers['webhook-id']}.${headers['webhook-timestamp']}.${body}`).digest('base64')}`;
