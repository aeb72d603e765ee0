import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Mirror } from './mirror.mjs';

/** @type {(id: string, subject: string, version: string, balance: number) => Parameters<Mirror['receive']>[0]} */
const event = (id, subject, version, balance) => ({ id, subject, data: { table: 't', version, new: { balance } } });

test('the copy keeps the highest version, and each difference from the tables is named', async () => {
    const mirror = new Mirror();
    const events = [event('b', 't/1', '2', 20), event('a', 't/1', '1', 10), event('c', 't/2', '3', 5), event('d', 't/3', '4', 7)];
    for (const each of events) mirror.receive(each);
    mirror.failOver(new Set(['a', 'd']));
    const rows = [{ subject: 't/1', balance: 20 }, { subject: 't/4', balance: 1 }];
    assert.deepEqual(await mirror.compare({ query: async () => ({ rows }) }), {
        compared: 3,
        differences: ['t/4 has the balance 1, but its copy has 0', 't/2 has the balance 0, but its copy has 5'],
    });
});
