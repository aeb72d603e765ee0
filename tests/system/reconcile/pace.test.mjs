import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pace } from './pace.mjs';

test('the load yields from a high or unknown backlog until a low one, and its writers are told', async () => {
    const load = new AbortController(), pace = new Pace(200, load.signal), backlogs = [1000, 9000, 1000, 0, null, 9000];
    /** @type {number[]} */
    const rates = [];
    const signals = new Set();
    await pace.yieldTo(async () => {
        rates.push(pace.rate);
        signals.add(pace.signal);
        if (backlogs.length === 1) load.abort();
        return backlogs.shift() ?? assert.fail('the database is down');
    }, 0);
    assert.deepEqual(rates, [200, 200, 20, 20, 200, 20]);
    assert.deepEqual([...signals].map((signal) => signal.aborted), [true, true, true, true]);
});
