// What is counted: the kinds of order of `dev/bench quiet`, and variants that take other paths.
import { KINDS } from '../quiet/shop.mjs';

/**
 * @typedef {object} Loads besides a lone order
 * @property {boolean} [batch]
 * @property {boolean} [first] a connection's first write
 * @typedef {import('../quiet/shop.mjs').Kind & Loads & {arrivals?: number}} Use an order arrives once, or that often
 */

const { stream, row, object, job } = KINDS;
const computed = {
    webhook: true,
    from: 'orders',
    columns: ['status', 'total'],
    join: ['lines.sku'],
    compute: { count: 'select count(*) from lines where order_id = new.id' },
};

/** @type {Record<string, Use>} */
const USES = {
    stream: { ...stream, batch: true },
    rows: { ...row, batch: true, first: true },
    order: { ...object, batch: true },
    workers: { ...job, batch: true, first: true },
    // An insert and an update, without net changes. The condition refuses the insert.
    updates: {
        ...row,
        type: 'orders.*',
        file: { tables: { orders: { scope: 'tenant', include: ['status', 'total'], net: false } } },
        writes: object.writes,
    },
    // The order with a computed field, from a builder and from a tracker.
    computed: {
        ...object,
        type: 'order.*',
        file: {
            ...object.file,
            types: {
                'order.built': { ...computed, becomes: { status: 'paid' } },
                'order.tracked': { ...computed, track: true, condition: '$.new.status == "paid" && !($.old.status == "paid")' },
            },
        },
        values: (id) => ({ ...object.values?.(id), status: 'paid', count: 3 }),
        arrivals: 2,
    },
};

/** The uses with these names, or else all. @param {string[]} names */
export function chooseUses(names) {
    for (const name of names.filter((name) => !Object.hasOwn(USES, name))) {
        console.error(`error: there is no use ${name}; there are: ${Object.keys(USES).join(' ')}`);
        process.exit(2);
    }
    return Object.entries(USES).filter(([name]) => names.length === 0 || names.includes(name));
}
