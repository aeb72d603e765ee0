// The application: its orders, and what each tenant wants to hear of them. Tenants are numbered from 0.
import { createHash } from 'node:crypto';

export const ORDERS = 10_000; // that exist before a run
export const COLUMNS = ['customer', 'status', 'total', 'quantity', 'paid_at', 'note', 'details'];
const OPTIONAL_COLUMNS = ['customer', 'total', 'paid_at'];
export const COLUMN_LISTS = 2 ** OPTIONAL_COLUMNS.length;
export const DEAD_EVERY = 10;
export const TOTAL = 19.9;
export const UNWANTED_TOTAL = 1e9; // fails every condition

// Text that does not compress.
export const NOTE = createHash('shake256', { outputLength: 450 }).update('note').digest('base64');
const DETAILS = {
    street: '12 Long Road',
    city: 'Springfield',
    gift: false,
    lines: [0, 1, 2].map((line) => ({ sku: `A-100${line}`, quantity: line, price: TOTAL })),
};

/** @param {number} tenant */
export const isDead = (tenant) => tenant % DEAD_EVERY === DEAD_EVERY - 1;

/** The bits of a tenant's number say which optional columns it leaves out. @param {number} tenant */
export const columnsOf = (tenant) =>
    COLUMNS.filter((column) => !OPTIONAL_COLUMNS.some((optional, bit) => optional === column && tenant & (1 << bit)));

/** Returns SQL for a tenant's condition, which no other tenant has. @param {string} tenant an SQL expression */
export const conditionSql = (tenant) => `('$.new.status == "open" && $.new.total < ' || 100 + ${tenant})`;

const STRIDE = 7919; // a prime, which spreads the orders over all tenants

/** @type {(order: number, tenants: number) => number} */
export const tenantOf = (order, tenants) => (order * STRIDE) % tenants;

/** Returns SQL that makes the table and its first orders. A row has about 1 KB. @param {number} tenants */
export const ordersSql = (tenants) => `
    create table orders (
      id uuid primary key, tenant text not null, customer text default 'customer 4711', status text default 'open',
      total numeric default ${TOTAL}, quantity int default 0, paid_at timestamptz default now(),
      note text default '${NOTE}', details jsonb default '${JSON.stringify(DETAILS)}') with (fillfactor = 70);
    insert into orders (id, tenant)
      select md5(n::text)::uuid, n * ${STRIDE} % ${tenants} from generate_series(0, ${ORDERS - 1}) n`;

// Both take the order's number, the total and the quantity. An insert also takes the tenant.
export const INSERT = 'insert into orders (id, total, quantity, tenant) values (md5($1)::uuid, $2, $3, $4)';
export const UPDATE = 'update orders set total = $2, quantity = $3 where id = md5($1)::uuid';
