// rows.js in the simulated browser of world.mjs.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connectRows } from '../../client/rows.js';
import { World } from './world.mjs';

function page(url = '/events') {
    const world = Object.assign(new World(), { position: '100' });
    const tab = world.tab();
    const rows = connectRows(url, {}, tab.host);
    const calls = [];
    return {
        world,
        tab,
        rows,
        watch: (subject) => rows.watch(subject, (reason) => calls.push(`${subject} ${reason}`)),
        callsAfter: (ms) => world.pass(ms).then(() => calls.splice(0)),
    };
}

test('rows share one connection, and each hears its own changes', async () => {
    const { world, tab, watch, callsAfter } = page();
    ['posts/p1', 'posts/a%20b', 'tags/p1'].forEach(watch);
    assert.equal((await callsAfter(0)).length, 3);
    assert.deepEqual(tab.source.url.searchParams.getAll('subject'), ['posts/p1', 'posts/a%20b', 'tags/p1']);
    tab.source.change('101', 'p1');
    tab.source.change('102', 'p1');
    assert.deepEqual(await callsAfter(250), ['posts/p1 changed']);
    tab.source.change('103', '');
    assert.deepEqual(await callsAfter(250), ['posts/p1 changed', 'posts/a%20b changed']);
    tab.source.send('reset', { reason: 'replay_limit' }, '104');
    tab.source.change('105', 'p1');
    assert.deepEqual(await callsAfter(250), ['posts/p1 changed']);
    assert.deepEqual(await callsAfter(5000), ['posts/a%20b replay_limit', 'tags/p1 replay_limit']);
    watch('posts/p1');
    assert.deepEqual(await callsAfter(0), ['posts/p1 subject_added']);
    assert.equal(world.sources.length, 1);
});

test('an added row is reset when the stream covers it, and other rows lose nothing', async () => {
    const { world, tab, watch, callsAfter } = page((subjects) => `/events?ticket=${subjects.length}`);
    world.position = undefined;
    watch('posts/p1');
    assert.deepEqual(await callsAfter(100), []);
    watch('posts/p2');
    tab.source.send('ping', {}, '100');
    assert.deepEqual(await callsAfter(399), ['posts/p1 subject_added']);
    tab.source.change('101', 'p1');
    assert.deepEqual(await callsAfter(1), ['posts/p2 subject_added']);
    assert.equal(tab.source.url.search, '?ticket=2&subject=posts%2Fp1&subject=posts%2Fp2&ping=1&control=1&last_event_id=101');
    assert.deepEqual(await callsAfter(10_000), ['posts/p1 changed']);
    assert.equal(world.open.length, 1);
});

test('without rows there is no connection, call or timer', async () => {
    const { world, tab, rows, watch, callsAfter } = page();
    for (const closes of [false, true]) {
        const stop = watch('posts/p1');
        await callsAfter(1000);
        tab.source.change('101', 'p1');
        if (closes) rows.close();
        else stop();
        assert.deepEqual(await callsAfter(0), []);
        assert.equal(world.open.length + world.timers.size, 0);
    }
});

test('too many or too long subjects are requested as tables', async () => {
    for (const [count, length] of [[64, 1], [3, 1000]]) {
        const { tab, watch, callsAfter } = page();
        watch('posts/p1');
        for (let i = 0; i < count; i++) watch(`posts/${String(i).padStart(length, 'x')}`);
        await callsAfter(0);
        assert.equal(tab.source.url.search, '?table=posts&ping=1&control=1');
        tab.source.change('101', 'p10');
        tab.source.change('102', 'p1');
        assert.deepEqual(await callsAfter(250), ['posts/p1 changed']);
    }
});

test('an invalid subject throws', () => {
    const { watch } = page();
    for (const subject of [undefined, 'posts', 'posts/', '/p1', 'posts/a b', 'posts/%2f', 'posts/%41', 'posts/%']) {
        assert.throws(() => watch(subject), Error, subject);
    }
});

test('without a gateway, each row is fetched once, and again when the stream covers it', async () => {
    const { world, watch, callsAfter } = page();
    world.accept = () => false;
    watch('posts/p1');
    assert.deepEqual(await callsAfter(6000), ['posts/p1 subject_added']);
    watch('posts/p2');
    assert.deepEqual(await callsAfter(60_000), ['posts/p2 subject_added']);
    world.accept = () => true;
    assert.deepEqual(await callsAfter(5000), ['posts/p1 subject_added', 'posts/p2 subject_added']);
});
