// The accounting of dev/reconcile must see what it is there for: a loss, a stranger, a duplicate, a reset.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { account, Channel, changeOf, delayMs, exitCode, lastLine, percentile, table, withWaiting } from './report.mjs';

const update = changeOf('accounts', '7', 'update');
const create = changeOf('history', null, 'create');

// Two updates of one row, one keyless create and one domain event, received by everybody.
function run() {
    const committed = { changes: new Map([[update, 2], [create, 1]]), domain: new Set(['d1']) };
    const webhook = new Channel('webhook', true);
    const streams = [new Channel('sse a', false), new Channel('sse b', false)];
    webhook.receive('w1', update, 'w1', 0);
    webhook.receive('w2', update, 'w2', 0);
    webhook.receive('w3', create, 'w3', 0);
    webhook.receive('d1', null, 'd1', 0);
    for (const stream of streams) {
        stream.receive('1', update, update, 0);
        stream.receive('2', create, create, 0);
        stream.receive('3', update, update, 0);
    }
    return { committed, webhook, streams, report: () => account(committed, webhook, streams) };
}

test('a complete run has nothing lost and nothing foreign', () => {
    const report = run().report();
    assert.equal(lastLine(report), 'committed 4 webhook_delivered 4 sse_delivered 3 duplicates 0 resets 0 lost 0 foreign 0 false_resets 0');
    assert.equal(exitCode(report), 0);
    assert.deepEqual(report.details, []);
});

test('one webhook that did not come is lost', () => {
    const { webhook, report } = run();
    webhook.deliveries.delete('w2');
    assert.equal(lastLine(report()), 'committed 4 webhook_delivered 3 sse_delivered 3 duplicates 0 resets 0 lost 1 foreign 0 false_resets 0');
    assert.equal(exitCode(report()), 1);
    assert.match(report().details.join(), /webhook: lost: .*accounts.* was committed 2 times, 1 came/);
});

test('what is missing while work is left waits, and fails the run too', () => {
    const { webhook, report } = run();
    webhook.deliveries.delete('w2');
    assert.match(lastLine(withWaiting(report(), 0)), / lost 1 foreign 0 false_resets 0$/);
    assert.match(lastLine(withWaiting(report(), 5)), / lost 0 foreign 0 false_resets 0 waiting 1$/);
    assert.equal(exitCode(withWaiting(report(), 5)), 1);
});

test('a domain event that did not come is lost', () => {
    const { webhook, report } = run();
    webhook.deliveries.delete('d1');
    assert.equal(report().lost, 1);
    assert.equal(exitCode(report()), 1);
});

test('a change that one subscriber of two missed is lost', () => {
    const { streams, report } = run();
    streams[1].deliveries.delete('2');
    assert.equal(lastLine(report()), 'committed 4 webhook_delivered 4 sse_delivered 2 duplicates 0 resets 0 lost 1 foreign 0 false_resets 0');
    assert.equal(exitCode(report()), 1);
});

test('a duplicate does not make up for a loss', () => {
    const { webhook, report } = run();
    webhook.deliveries.delete('w2');
    webhook.receive('w1', update, 'w1', 0);
    assert.equal(lastLine(report()), 'committed 4 webhook_delivered 3 sse_delivered 3 duplicates 1 resets 0 lost 1 foreign 0 false_resets 0');
});

test('duplicates alone are allowed, and counted for each channel', () => {
    const { webhook, streams, report } = run();
    webhook.receive('w1', update, 'w1', 0);
    webhook.receive('w1', update, 'w1', 0);
    streams[0].receive('2', create, create, 0);
    assert.equal(report().duplicates, 3);
    assert.equal(exitCode(report()), 0);
    assert.deepEqual(report().tables.map((row) => [row.table, row.duplicates]),
        [['accounts', 2], ['history', 1], ['rowbell.record()', 0]]);
});

for (const [what, add] of Object.entries({
    'a third delivery of a row that was committed twice': ({ webhook }) => webhook.receive('w9', update, 'w9', 0),
    'a key that was never committed': ({ webhook }) => webhook.receive('w9', changeOf('accounts', '8', 'update'), '', 0),
    'an operation that was never committed': ({ streams }) => streams[0].receive('9', changeOf('accounts', '7', 'delete'), '', 0),
    'a table that is not published': ({ streams }) => streams[0].receive('9', changeOf('secrets', '7', 'update'), '', 0),
    'a domain event that was rolled back': ({ webhook }) => webhook.receive('rolled-back', null, '', 0),
    'a domain event on the stream': ({ streams }) => streams[0].receive('d1', null, '', 0),
    'a request with a bad signature': ({ webhook }) => webhook.refused.push('bad signature'),
    'a repeated delivery whose body changed': ({ webhook }) => webhook.receive('w1', update, 'another', 0),
})) {
    test(`${what} is foreign`, () => {
        const each = run();
        add(each);
        assert.equal(each.report().foreign, 1);
        assert.equal(each.report().lost, 0);
        assert.equal(exitCode(each.report()), 1);
        assert.match(each.report().details.join(), /foreign: /);
    });
}

test('a reset without a failover is false', () => {
    const { streams, report } = run();
    streams[0].resets.push({ reason: 'stream_rewound', from: '3', to: '3' });
    assert.match(lastLine(report()), /resets 1 lost 0 foreign 0 false_resets 1$/);
    assert.equal(exitCode(report()), 1);
});

// A failover loses position 4, which the subscriber had received. The new server appends 10 and 11, which it does not receive.
const rewound = { reason: 'stream_rewound', from: '4', to: '11' };
for (const [name, resets, expected] of [
    ['a reset from a lost position covers what it skips', [rewound], 'lost 0 foreign 0 false_resets 0'],
    ['a reset covers nothing after its position', [{ ...rewound, to: '10' }], 'lost 1 foreign 0 false_resets 0'],
    ['a reset from a surviving position is false', [{ ...rewound, from: '3' }], 'lost 2 foreign 0 false_resets 1'],
    ['a reset with another reason is false', [{ ...rewound, reason: 'replay_limit' }], 'lost 2 foreign 0 false_resets 1'],
    ['a second reset is false', [rewound, rewound], 'lost 0 foreign 0 false_resets 1'],
]) {
    test(`after a failover, ${name}`, () => {
        const { committed, webhook, streams: [stream] } = run();
        const entries = ['10', '11'].map((id) => ({ id, change: create }));
        committed.changes.set(create, 3);
        for (const { id } of entries) webhook.receive(`w${id}`, create, '', 0);
        stream.receive('4', update, update, 0);
        stream.resets.push(...resets.map((reset) => ({ ...reset })));
        assert.equal(stream.failOver(new Set(['4', '5']), entries), 1);
        assert.match(lastLine(account(committed, webhook, [stream])), new RegExp(`${expected}$`));
    });
}

test('folding frees old row changes and keeps the result', () => {
    const { webhook, report } = run();
    webhook.receive('w1', update, 'w1', 0);
    webhook.receive('w9', update, 'w9', 10);
    const before = table(report());
    webhook.fold(10);
    assert.deepEqual([...webhook.deliveries.keys()], ['d1', 'w9']);
    assert.equal(table(report()), before);
});

test('the table has a row for each table and a column for each channel', () => {
    assert.equal(table(run().report()), [
        '                  committed  webhook  sse a  sse b  duplicates',
        'accounts                  2        2      2      2           0',
        'history                   1        1      1      1           0',
        'rowbell.record()          1        1      -      -           0',
        'duplicates                         0      0      0',
        'resets                             0      0      0',
        'lost                               0      0      0',
        'foreign                            0      0      0',
    ].join('\n'));
});

test('percentiles are of the nearest rank', () => {
    const values = Array.from({ length: 200 }, (_, i) => 200 - i);
    assert.equal(percentile(values, 50), 100);
    assert.equal(percentile(values, 99), 198);
    assert.equal(percentile([], 99), null);
});

test('a delay lasts from the fault to the last stalled delivery', () => {
    const began = 100_000;
    const delayOf = (...waits) =>
        delayMs(waits.map(([since, at]) => ({ since: began + since, at: began + at })), began);
    assert.equal(delayOf([-30_000, 400], [9000, 9100]), 400, 'the wait before the fault does not count');
    assert.equal(delayOf([0, 100], [9000, 9700]), 700, 'without a stall, it is the longest wait');
    assert.equal(delayOf([0, 6000], [7000, 7100], [8000, 11_000], [12_000, 12_100]), 11_000, 'a second stall counts');
});
