// Tabs that follow different tables and rows over one connection, in the simulated browser of world.mjs.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '../../client/rowbell.js';
import { connectRows } from '../../client/rows.js';
import { Dice } from '../support/dice.mjs';
import { forEachSeed } from './story.mjs';
import { World } from './world.mjs';

const newWorld = () => Object.assign(new World(), { position: '100' });
const filterOf = source => [...source.url.searchParams].filter(([name]) => ['table', 'subject'].includes(name)).map(([, value]) => value);
const filters = world => world.open.map(source => filterOf(source).sort().join(' '));
const matches = (filter, { table, key }) =>
  !filter.length || filter.some(entry => entry === table || entry === `${table}/${key}` || (!key && entry.startsWith(`${table}/`)));

function follow(world, options, url = '/events') {
  const tab = world.tab(), heard = [];
  const connection = connect(url, {
    share: 'ada',
    onReady: () => heard.push('ready'),
    onChange: ({ table, key }) => heard.push(`${table}/${key}`),
    onReset: reason => heard.push(reason),
    onBehind: seconds => heard.push(seconds),
    ...options,
  }, tab.host);
  return { tab, heard, connection };
}

async function followInTurn(world, ...subjects) {
  const pages = [];
  for (const subject of subjects) {
    pages.push(follow(world, { subjects: [subject] }));
    await world.pass(1000);
  }
  return pages;
}

test('tabs of different rows and tables share a connection, and each gets only its own changes', async () => {
  const world = newWorld();
  const pages = [
    follow(world, { subjects: ['posts/1'] }),
    follow(world, {}, '/events?subject=posts/2'),
    follow(world, { tables: ['tags'] }),
  ];
  await world.pass(500);
  assert.deepEqual(filters(world), ['posts/1 posts/2 tags']);
  pages.push(follow(world, {}));
  await world.pass(500);
  assert.deepEqual(filters(world), ['']);
  for (const [i, [key, table]] of [['1', 'posts'], ['2', 'posts'], ['10', 'posts'], ['', 'posts'], ['1', 'tags']].entries()) {
    world.open[0].change(`${101 + i}`, key, table);
  }
  await world.pass(0);
  assert.deepEqual(pages.map(page => page.heard.join(' ')), [
    'ready posts/1 posts/', 'ready posts/2 posts/', 'ready tags/1', 'ready posts/1 posts/2 posts/10 posts/ tags/1']);
});

test('a new tab is ready only when the stream covers it, and reconnects are 500 ms apart', async () => {
  const world = newWorld();
  const first = follow(world, { subjects: ['posts/1'] });
  await world.pass(100);
  const others = [2, 3].map(n => follow(world, { subjects: [`posts/${n}`] }));
  await world.pass(100);
  world.open[0].change('101', '1');
  await world.pass(299);
  assert.deepEqual([others[0].heard, world.sources.length], [[], 1]);
  await world.pass(1);
  assert.deepEqual([world.sources.length, world.open[0].query.last_event_id], [2, '101']);
  assert.deepEqual([first, ...others].map(page => page.heard), [['ready', 'posts/1'], ['ready'], ['ready']]);
});

test('a new leader follows the rows of frozen tabs, and drops those of tabs that are gone', async () => {
  const world = newWorld();
  const [leader, , frozen, closed] = await followInTurn(world, 'posts/1', 'posts/2', 'posts/3', 'posts/4');
  frozen.tab.freeze();
  closed.connection.close();
  await world.pass(0);
  leader.tab.crash();
  await world.pass(0);
  assert.deepEqual(filters(world), ['posts/2 posts/3']);
  world.open[0].change('101', '3');
  frozen.tab.thaw();
  await world.pass(0);
  assert.deepEqual(frozen.heard, ['ready', 'posts/3']);
});

test('a new tab has a frozen leader replaced within seconds, and no tab that was awake is reset', async () => {
  const world = newWorld();
  const [leader, ...awake] = await followInTurn(world, 'posts/1', 'posts/2', 'posts/3');
  leader.tab.freeze();
  awake.push(follow(world, { subjects: ['posts/4'] }));
  await world.pass(3500);
  assert.equal(world.open.at(-1).query.last_event_id, '100');
  world.open.at(-1).change('101', '4');
  leader.tab.thaw();
  leader.tab.source.change('101', '1'); // it does not know yet that it was replaced
  await world.pass(10_000);
  assert.deepEqual(filters(world), ['posts/1 posts/2 posts/3 posts/4']);
  assert.deepEqual(awake.map(page => page.heard), [['ready'], ['ready'], ['ready', 'posts/4']]);
});

test('a tab that joins with an older position is reset, and no other', async () => {
  const world = newWorld();
  const [first] = await followInTurn(world, 'posts/1');
  const [older, same] = ['90', '100'].map(lastEventId => follow(world, { subjects: ['posts/2'], lastEventId }));
  await world.pass(1000);
  assert.equal(world.open[0].query.last_event_id, '100');
  assert.deepEqual([first.heard, older.heard, same.heard], [['ready'], ['ready', 'tab_missed'], ['ready']]);
});

test('rows beyond the limits are requested as tables, and too many tables as everything', async () => {
  const many = (count, name) => Array.from({ length: count }, (_, i) => name(i));
  for (const [options, expected] of [
    [{ subjects: many(64, i => `tags/${i}`) }, 'posts tags'],
    [{ subjects: many(3, i => `tags/${'x'.repeat(1000)}${i}`) }, 'posts tags'],
    [{ tables: many(64, i => `t${i}`) }, ''],
  ]) {
    const world = newWorld();
    const [page] = await followInTurn(world, 'posts/1');
    follow(world, options);
    await world.pass(0);
    assert.deepEqual(filters(world), [expected]);
    world.open[0].change('101', '2');
    world.open[0].change('102', '1');
    assert.deepEqual(page.heard, ['ready', 'posts/1']);
  }
});

test('an invalid filter, another stream or a ticket stays out of the shared filter', async () => {
  const world = newWorld();
  follow(world, { subjects: ['posts/1'] });
  follow(world, { subjects: ['posts/a b'] });
  follow(world, { subjects: ['posts/2'], tables: [''] });
  follow(world, { subjects: ['posts/3'] }, '/other/events');
  for (const ticket of ['a', 'b']) follow(world, { subjects: ['posts/4'] }, `/events?ticket=${ticket}`);
  for (const key of [5, 6, 6]) follow(world, { subjects: [`posts/${key}`] }, () => '/events');
  await world.pass(1000);
  assert.deepEqual(filters(world).sort(), [' posts/2', 'posts/1', 'posts/3', 'posts/4', 'posts/5', 'posts/6', 'posts/a b']);
});

test('connectRows shares only with `share`, and its URL function gets the rows of all tabs', async () => {
  const world = newWorld(), tickets = [], calls = [];
  const url = subjects => (tickets.push(subjects.toSorted().join(' ')), '/events');
  const watch = (rows, subject) => rows.watch(subject, reason => calls.push(`${subject} ${reason}`));
  const [first, second] = [1, 2].map(() => connectRows(url, { share: 'ada' }, world.tab().host));
  watch(first, 'posts/1');
  await world.pass(1000);
  const stop = watch(second, 'posts/2');
  await world.pass(1000);
  stop();
  watch(second, 'posts/3');
  await world.pass(1000);
  world.open[0].change('101', '3');
  await world.pass(10_000);
  assert.deepEqual(tickets, ['posts/1', 'posts/1 posts/2', 'posts/1 posts/3']);
  assert.deepEqual(calls, ['posts/1 subject_added', 'posts/2 subject_added', 'posts/3 subject_added', 'posts/3 changed']);
  for (const key of [4, 5]) watch(connectRows('/events', {}, world.tab().host), `posts/${key}`);
  await world.pass(0);
  assert.equal(world.open.length, 3);
  first.close();
  second.close();
  await world.pass(0);
  assert.equal(world.sharedLocks.size + world.channels.size, 0);
});

test('each tab learns that the stream is behind, and that it has caught up', async () => {
  const world = newWorld(), ofRows = [];
  const [leader] = await followInTurn(world, 'posts/1');
  for (const seconds of [45, 45, 70]) world.open[0].send('ping', { behind_seconds: seconds });
  world.open[0].change('101', '2');
  world.admit = source => source.send('ping', { behind_seconds: 70 });
  const [late] = await followInTurn(world, 'posts/2');
  const stop = connectRows('/events', { share: 'ada', onBehind: seconds => ofRows.push(seconds) }, world.tab().host).watch('posts/3', () => {});
  await world.pass(1000);
  assert.deepEqual([late.connection.behindSeconds, late.connection.state, world.open.length], [70, 'open', 1]);
  stop();
  await world.pass(0);
  world.open[0].send('ping', {});
  await world.pass(0);
  assert.deepEqual([leader.heard, late.heard, ofRows], [['ready', 45, 70, 0], ['ready', 70, 0], [70, 0]]);
});

test('a 401 across origins names withCredentials in each tab, unless cookies or a ticket were sent', async () => {
  for (const [url, withCredentials, hints] of [
    ['https://app.example:8080/events', false, true],
    ['https://app.example:8080/events', true, false],
    ['https://app.example:8080/events?ticket=t', false, false],
    ['/events', false, false],
  ]) {
    const world = Object.assign(newWorld(), { accept: () => false, status: 401 }), messages = [];
    for (const key of [1, 2]) follow(world, { subjects: [`posts/${key}`], withCredentials, onError: error => messages.push(error.message) }, url);
    await world.pass(1000);
    assert.deepEqual(messages.map(message => /401 \(unauthenticated\).*withCredentials/.test(message)), [hints, hints], url);
  }
});

// Tabs come, change their rows, close and crash. In a rough story they also freeze and lose messages.
async function playStory(seed, isRough) {
  const dice = new Dice(seed), world = newWorld(), log = [], pages = [], needs = [];
  world.lockDelayMs = () => dice.pick([0, 0, 1, 20]);
  const newest = () => 100 + log.length;
  const table = () => dice.pick(['posts', 'tags']);
  const subject = () => `${table()}/${dice.pick([1, 2, 3, 4, 5])}`;

  // A gateway: each connection is a filtered cursor over the log.
  const serve = () => {
    for (const source of world.open.filter(open => !open.tab.frozen)) {
      assert.ok(filterOf(source).length <= 64);
      const position = Number(source.lastId || source.query.last_event_id);
      for (const change of log) {
        if (change.id > position && matches(filterOf(source), change)) source.change(String(change.id), change.key, change.table);
      }
      if (dice.chance(0.3)) source.send('ping', {}, world.position);
    }
  };
  const newNeed = (page, filter) => needs[needs.push({ page, filter, got: [] }) - 1];
  const watch = page => {
    const need = newNeed(page, [subject()]);
    const stop = page.rows.watch(need.filter[0], reason => {
      need.from ??= newest();
      need.fetchedAt = newest();
      assert.ok(isRough || reason !== 'tab_missed', 'a reset');
    });
    page.stops.push(() => (stop(), (need.isOver = true)));
  };
  const arrive = () => {
    const page = { tab: world.tab(), stops: [] };
    page.tab.host.reportError = error => (world.error = error);
    pages.push(page);
    if (dice.chance(0.4)) {
      page.rows = connectRows('/events', { share: 'ada' }, page.tab.host);
      page.close = page.rows.close;
      return watch(page);
    }
    const crowd = Array.from({ length: 40 }, (_, i) => `posts/${pages.length}-${i}`);
    const options = dice.chance(0.1) ? {} : dice.pick([{ tables: [table()] }, { subjects: [subject()] }, { subjects: [subject(), ...crowd] }]);
    const need = newNeed(page, options.tables ?? options.subjects ?? []);
    page.close = connect('/events', {
      ...options,
      share: 'ada',
      onReady: () => (need.from = newest()),
      onChange: (change, id) => (assert.ok(matches(need.filter, change), 'not asked for'), need.got.push(Number(id))),
      onReset: () => (assert.ok(isRough, 'a reset'), (need.fetchedAt = newest())),
    }, page.tab.host).close;
  };
  const write = () => {
    log.push({ id: newest() + 1, table: table(), key: dice.pick(['', '1', '2', '3', '4', '5']) });
    world.position = String(newest());
  };
  const living = () => pages.filter(page => !page.isGone);
  const awake = page => !page.tab.frozen;
  const steps = [
    write, write, write, serve, serve,
    () => living().length < 8 && arrive(),
    page => page.rows && awake(page) && watch(page),
    page => page.stops.length > 1 && awake(page) && page.stops.shift()(),
    page => living().length > 1 && awake(page) && ((page.isGone = true), dice.chance(0.5) ? page.close() : page.tab.crash()),
    page => awake(page) && page.tab.source?.readyState === 1 && page.tab.source.fail(2),
    () => world.pass(dice.pick([1, 30, 600, 4000])),
    ...isRough ? [
      page => (awake(page) ? page.tab.freeze() : page.tab.thaw()),
      page => (page.tab.deaf = !page.tab.deaf),
      () => world.pass(70_000),
    ] : [],
  ];

  arrive();
  await world.pass(100);
  for (let i = 0; i < 200; i++) {
    await dice.pick(steps)(dice.pick(living()));
    if (!isRough) await world.pass(0);
  }
  for (const page of living()) {
    page.tab.deaf = false;
    if (page.tab.frozen) page.tab.thaw();
  }
  for (let i = 0; i < 8; i++) {
    serve();
    for (const source of world.open) source.send('ping');
    await world.pass(25_000);
  }

  assert.ifError(world.error);
  assert.equal(world.open.length, 1);
  for (const need of needs.filter(({ page, isOver }) => !page.isGone && !isOver)) {
    assert.ok(need.from, 'never ready');
    for (const change of log.filter(({ id }) => id > need.from)) {
      const isKnown = need.got.includes(change.id) || need.fetchedAt >= change.id;
      assert.ok(isKnown || !matches(need.filter, change), `${change.id} is missing`);
    }
    if (!isRough) assert.equal(new Set(need.got).size, need.got.length, 'a duplicate');
  }
}

const SEEDS = process.env.ROWBELL_TEST_LONG ? 60 : 10;

test('G5 across tabs of different rows: a tab that comes, closes or crashes costs the others no event and no reset', async () => {
  await forEachSeed('tests/client/tabs.test.mjs', SEEDS, seed => playStory(seed, false));
});

test('G5 across tabs of different rows: with frozen tabs and lost messages, a change is heard or a reset covers it', async () => {
  await forEachSeed('tests/client/tabs.test.mjs', SEEDS, seed => playStory(seed, true));
});
