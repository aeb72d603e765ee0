// A run of dev/reconcile must not pass with a fault that never struck.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Missed } from './faults/evidence.mjs';
import { Schedule } from './schedule.mjs';

// One round, whose time is already over.
async function round(faults, { seed = 1, recovered = () => {} } = {}) {
    const world = { problems: [], recovered };
    const said = [];
    const rows = faults.map((fault) => ({ track: 'fleet', strike: () => 'struck', ...fault }));
    const schedule = new Schedule(world, rows, seed, (line) => said.push(line));
    await schedule.run(1, 0);
    return { said, problems: world.problems, summary: schedule.summary().join('\n') };
}

const letters = [...'abcdef'].map((name) => ({ name }));

test('every fault strikes, in an order that the seed decides', async () => {
    const { said } = await round(letters);
    assert.deepEqual([...said].sort(), letters.map(({ name }) => `${name}: struck`));
    assert.deepEqual((await round(letters)).said, said);
    assert.notDeepEqual((await round(letters, { seed: 2 })).said, said);
});

test('a fault without evidence fails the run', async () => {
    const { problems } = await round([{ name: 'a', strike: () => Promise.reject(new Missed('no sign')) }]);
    assert.deepEqual(problems, ['a: it missed 3 times in a row']);
});

test('a fault that the machine cannot cause is named as skipped', async () => {
    const { said, summary } = await round([{ name: 'a', lacks: () => 'root' }, { name: 'b' }]);
    assert.deepEqual(said, ['b: struck']);
    assert.match(summary, /^a +SKIPPED: it needs root$/m);
});

test('no fault follows one from which the fleet did not recover', async () => {
    const { problems } = await round(letters, { recovered: () => Promise.reject(new Error('stuck')) });
    assert.match(problems.join(), /^.: stuck$/);
});
