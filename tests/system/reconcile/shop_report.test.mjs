// The accounting of dev/reconcile --objects must see each fault that it counts.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { account, Channel, exitCode, lastLine } from './report.mjs';
import { accountOrders, withOrders } from './shop_report.mjs';

const PAID = { status: 'paid', total: 69 };
const OPEN = { status: 'open', total: 70 };
const LEDGER = [
    { transaction: 'placed', key: '7', state: { tenant: 'a', ...PAID, skus: ['anvil'] } },
    { transaction: 'extended', key: '7', state: { tenant: 'a', ...PAID, skus: ['anvil', 'rope'] } },
    { transaction: 'moved', key: '7', state: { tenant: 'b', ...OPEN, skus: ['nail'] } },
];

const order = (values, ...skus) => ({ ...values, lines: skus.map((sku) => ({ sku })) });
const event = (tenant, transaction, type, data) => ({ tenant, transaction, type, ...data });
const RIGHT = {
    row: event('a', 'placed', 'orders.create', { new: PAID }),
    created: event('a', 'placed', 'order.changed', { op: 'create', object: order(PAID, 'anvil') }),
    paid: event('a', 'placed', 'order.paid', { op: 'create', object: order(PAID, 'anvil') }),
    extended: event('a', 'extended', 'order.changed', { op: 'update', object: order(PAID, 'anvil', 'rope') }),
    rowLeft: event('a', 'moved', 'orders.delete', { old: PAID }),
    left: event('a', 'moved', 'order.changed', { op: 'delete', object: order(PAID, 'anvil', 'rope') }),
    rowCame: event('b', 'moved', 'orders.create', { new: OPEN }),
    came: event('b', 'moved', 'order.changed', { op: 'create', object: order(OPEN, 'nail') }),
};

// changes: what differs from RIGHT, with null for an event that does not come. faults: those of the last line.
function expectFaults(changes, faults, ledger = LEDGER) {
    const channels = new Map(['a', 'b'].map((tenant) => [tenant, new Channel(tenant, true)]));
    for (const id of Object.keys({ ...RIGHT, ...changes }).filter((each) => changes[each] !== null)) {
        const { tenant, transaction, type, ...data } = { ...RIGHT[id], ...changes[id] };
        channels.get(tenant).receive(id, null, JSON.stringify({ type, data: { key: '7', context: transaction && { transaction }, ...data } }), 0);
    }
    const empty = account({ changes: new Map(), domain: new Set() }, new Channel('webhook', true), []);
    const report = withOrders(empty, accountOrders(ledger, channels));
    assert.equal(lastLine(report).replace(/\w+ 0 ?/g, '').trim(), faults);
    assert.equal(exitCode(report), faults ? 1 : 0);
}

test('an order has the lines of its commit, also if it has moved since', () => {
    expectFaults({}, '');
    expectFaults({ paid: { object: order(PAID, 'anvil', 'rope') } }, 'never_committed 1');
    expectFaults({ paid: { object: PAID, omitted: ['lines'] } }, 'never_committed 1');
});

test('a change of lines may reach a later tenant, but not with its context', () => {
    const late = { tenant: 'b', object: order(OPEN, 'nail') };
    expectFaults({ extended: { ...late, transaction: null } }, '');
    expectFaults({ extended: late }, 'lost 1 foreign 1');
});

test('each event of an order that did not come is lost', () => {
    for (const id of Object.keys(RIGHT)) expectFaults({ [id]: null }, 'lost 1');
});

test('an order is foreign at another tenant, without a commit, or against its condition', () => {
    expectFaults({ more: { ...RIGHT.paid, tenant: 'b' } }, 'foreign 1');
    expectFaults({ more: { ...RIGHT.paid, transaction: 'rolled back' } }, 'foreign 1');
    expectFaults({ more: { ...RIGHT.came, type: 'order.paid' } }, 'foreign 1');
});

test('a total or lines that the tenant never had were never committed', () => {
    expectFaults({ row: { new: { ...PAID, total: 0 } } }, 'never_committed 1');
    expectFaults({ paid: { object: order({ ...PAID, total: 0 }, 'anvil') } }, 'never_committed 1');
    expectFaults({ paid: { object: order(PAID, 'nail') } }, 'never_committed 1');
    expectFaults({ extended: { object: order(PAID, 'anvil') } }, 'never_committed 1');
    expectFaults({ came: { object: OPEN, omitted: ['lines'] } }, 'never_committed 1');
});

test('a second event for a type, order and transaction is repeated', () => {
    expectFaults({ more: RIGHT.paid }, 'repeated 1');
    expectFaults({ more: { ...RIGHT.extended, transaction: null } }, 'repeated 1');
});

test('the present lines may follow an order, but not stand for it, and must have the highest version', () => {
    const present = { ...RIGHT.extended, transaction: 'placed' };
    expectFaults({ present }, '');
    expectFaults({ present, created: null }, 'lost 1');
    expectFaults({ present, more: present }, 'repeated 1');
    expectFaults({ came: { version: '2' }, created: { version: '1' } }, '');
    expectFaults({ came: { version: '1' }, created: { version: '2' } }, 'lost 1');
});

test('changes of lines may share an event only if it has them all', () => {
    const again = { transaction: 'again', key: '7', state: { tenant: 'a', ...PAID, skus: ['rope'] } };
    const ledger = [...LEDGER.slice(0, 2), again, LEDGER[2]];
    const left = { object: order(PAID, 'rope') };
    expectFaults({ extended: left, left }, '', ledger);
    expectFaults({ left }, 'lost 1', ledger);
});
