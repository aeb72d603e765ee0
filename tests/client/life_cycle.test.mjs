// The life of a user's tabs in the simulated browser: they open, freeze, navigate, sign in and close, while gateways die
// and scopes change. browser/life_cycle.test.mjs shows that Chromium behaves as this world does.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect, refresher } from '../../client/rowbell.js';
import { connectRows } from '../../client/rows.js';
import { Dice } from '../support/dice.mjs';
import { REPLAY_MAX, Site } from './site.mjs';
import { forEachSeed } from './story.mjs';

const PATH = 'tests/client/life_cycle.test.mjs';
const SEEDS = process.env.ROWBELL_TEST_LONG ? 60 : 10;

// The events with which a page goes to sleep and returns. Only Chromium has freeze and resume.
const SLEEPS = {
  'cached by Chromium': [['pagehide', 'freeze'], ['resume', 'pageshow']],
  'cached': [['pagehide'], ['pageshow']],
  'frozen': [['freeze'], ['resume']],
};

// How a page presents its session. The last two keep the ticket that the page was loaded with.
const CREDENTIALS = {
  'a cookie': () => '/events',
  'a function': site => async () => `/events?ticket=${site.session}`,
  'a ticket in the URL': site => `/events?ticket=${site.session}`,
  'a token in memory': ({ session }) => async () => `/events?ticket=${session}`,
};

function pageOpen(site, entry, { url = '/events', asRows = false, sharing = true } = {}) {
  const tab = site.world.tab({ sharing }), page = { tab, entry, resets: [], errors: [], isLive: true };
  const load = () => (page.shown = site.read([entry]));
  const options = {
    share: 'ada',
    spreadMs: 1000,
    onError: error => page.errors.push(error.reason),
    onLive: isLive => (page.isLive = isLive),
  };
  if (asRows) {
    page.connection = connectRows(url, options, tab.host);
    page.connection.watch(entry, reason => (['changed', 'subject_added'].includes(reason) || page.resets.push(reason), load()));
    return page;
  }
  const refresh = refresher(load, tab.host);
  page.connection = connect(url, {
    ...options,
    [entry.includes('/') ? 'subjects' : 'tables']: [entry],
    onReady: refresh,
    onChange: refresh,
    invalidateAll: refresh,
    onReset: reason => page.resets.push(reason),
  }, tab.host);
  return page;
}

async function pagesOpen(site, entries, options) {
  const pages = [];
  for (const entry of entries) {
    pages.push(pageOpen(site, entry, options));
    await site.world.pass(1000);
  }
  return pages;
}

const write = (site, subject, scope = 'acme') => site.write({ table: subject.split('/')[0], key: subject.split('/')[1], scope });

function assertFresh(site, pages) {
  for (const page of pages) assert.deepEqual([page.entry, page.shown, page.isLive], [page.entry, site.read([page.entry]), true]);
}

function assertHoldsNothing({ world }, { tab }) {
  const requests = [...world.locks.values()].flatMap(lock => [lock.holder, ...lock.queue]);
  const sources = world.sources.filter(source => source.readyState !== 2);
  assert.equal([...sources, ...world.channels, ...world.sharedLocks, ...requests].filter(it => it?.tab === tab).length, 0);
}

for (const [name, [leaving, returning]] of Object.entries(SLEEPS)) {
  test(`a page that is ${name} holds nothing, delays no other tab, and catches up when it returns`, async () => {
    for (const sharing of [true, false]) {
      const site = new Site();
      const [leader, next, visible] = await pagesOpen(site, ['posts/1', 'posts/2', 'posts/3'], { sharing });
      for (const page of [next, leader]) page.tab.freeze(...leaving);
      await site.world.pass(0);
      for (const page of [next, leader]) assertHoldsNothing(site, page);
      for (const key of [1, 2, 3]) write(site, `posts/${key}`);
      await site.world.pass(0);
      assertFresh(site, [visible]);

      await site.world.pass(100_000);
      for (const page of [next, leader]) page.tab.thaw(...returning);
      await site.world.pass(0);
      assertFresh(site, [leader, next, visible]);
      assert.deepEqual([visible.resets, site.world.open.length], [[], sharing ? 1 : 3]);
    }
  });
}

for (const [name, urlOf] of Object.entries(CREDENTIALS)) {
  test(`a new tab with ${name} inherits no refusal, and brings the old tabs back`, async () => {
    const site = new Site();
    const old = await pagesOpen(site, ['posts', 'posts'], { url: urlOf(site) });
    site.session = 0;
    site.endStreams();
    await site.world.pass(100_000);
    write(site, 'posts/1');
    site.session = 2;
    const page = pageOpen(site, 'posts', { url: urlOf(site) });
    await site.world.pass(1000);
    await page.connection.ready;
    assert.deepEqual([...old, page].map(it => it.errors), [['unauthenticated'], ['unauthenticated'], []]);
    assertFresh(site, [...old, page]);
  });
}

test('a new tab has its own rights at once, and the old tab gets what only those rights show', async () => {
  const site = new Site();
  const [list] = await pagesOpen(site, ['posts']);
  site.scopes = ['acme', 'globex'];
  write(site, 'posts/2', 'globex');
  write(site, 'posts/1');
  const [row] = await pagesOpen(site, ['posts/2']);
  assertFresh(site, [list, row]);
  write(site, 'posts/2', 'globex');
  await site.world.pass(0);
  assertFresh(site, [row]);
  assert.deepEqual([list.resets, row.resets], [['access_changed'], []]);
});

test('a row that is granted later is fetched again, but the grant of a newly followed row resets nobody', async () => {
  const site = Object.assign(new Site(), { scopes: ['none'] }), options = { url: CREDENTIALS['a function'](site), asRows: true };
  const allowed = ['posts/1', 'posts/3'];
  site.rowsOf = filter => filter.filter(row => allowed.includes(row));
  const pages = await pagesOpen(site, ['posts/1', 'posts/2'], options);
  site.endStreams();
  write(site, 'posts/1'); // its replay comes before the ping that names the grants
  pages.push(...await pagesOpen(site, ['posts/3'], options));
  await site.world.pass(2000);
  assert.deepEqual(pages.flatMap(page => page.resets), []);

  for (const row of ['posts/2', 'posts/1']) write(site, row);
  allowed.push('posts/2');
  site.endStreams();
  await site.world.pass(5000);
  assertFresh(site, pages);
  assert.deepEqual(pages[1].resets, ['access_changed']);
});

test('a new tab for a busy table costs no other tab a reset, or a change that comes meanwhile', async () => {
  const site = new Site();
  const [quiet] = await pagesOpen(site, ['posts/1']);
  for (let i = 0; i <= REPLAY_MAX; i++) write(site, `tags/${i}`);
  const { admit } = site.world;
  site.world.admit = source => (write(site, 'posts/1'), admit(source));
  const [busy] = await pagesOpen(site, ['tags']);
  assertFresh(site, [quiet, busy]);
  assert.deepEqual([quiet.resets, busy.resets, site.world.open.length], [[], [], 1]);
});

// In a calm story, tabs only come and go, so no tab that stays awake may be reset.
async function playStory(seed, isCalm) {
  const dice = new Dice(seed), site = new Site(), { world } = site;
  const credential = dice.pick(Object.keys(CREDENTIALS)), hasOwnTicket = !['a cookie', 'a function'].includes(credential);
  const subject = () => `${dice.pick(['posts', 'tags'])}/${dice.pick([1, 2, 3])}`;
  const pass = async ms => (await world.pass(ms), site.deliver());
  let pages = [], sessions = site.session;
  world.lockDelayMs = () => dice.pick([0, 0, 1, 20]);

  const open = () => {
    const entry = credential === 'a cookie' && dice.chance(0.7) ? subject() : hasOwnTicket ? 'posts' : dice.pick(['posts', 'tags']);
    const page = pageOpen(site, entry, { url: CREDENTIALS[credential](site), asRows: entry.includes('/') && dice.chance(0.5) });
    page.tab.random = dice.pick([0, 0.5, 0.999]);
    pages.push(Object.assign(page, { session: site.session }));
  };
  const sleep = page => {
    const [leaving, returning] = dice.pick(Object.values(SLEEPS));
    Object.assign(page, { returning, hasSlept: true }).tab.freeze(...leaving);
  };
  const stop = page => Object.assign(page, { returning: ['visibilitychange'] }).tab.freeze(); // its process, without an event
  const wake = page => page.tab.thaw(...page.returning);
  const close = page => {
    if (page.tab.frozen || dice.chance(0.5)) page.tab.crash();
    else page.connection.close();
    pages = pages.filter(other => other !== page);
  };
  const change = () => write(site, subject(), dice.pick(['acme', 'acme', 'globex']));
  const rush = () => {
    const busy = subject();
    for (let i = 0; i <= REPLAY_MAX; i++) write(site, busy);
  };
  const signIn = () => {
    site.session = ++sessions;
    open();
  };
  const steps = [
    change, change, change,
    () => pages.length < 7 && open(),
    () => pass(dice.pick([1, 30, 600, 4000])),
    page => (page.tab.frozen ? wake(page) : sleep(page)),
    page => !page.tab.frozen && pages.length < 7 && (sleep(page), open()), // it follows a link
    async page => (await pass(0), pages.length > 1 && close(page)),
    page => !page.tab.frozen && page.tab.fire('visibilitychange'),
    // A rush between two connections is a true reason for a reset.
    async () => (isCalm && await pass(1000), rush()),
    ...isCalm ? [] : [
      async page => (await pass(0), page.tab.frozen || stop(page)),
      () => ((site.gateway = dice.pick(['unreachable', 'behind a proxy', 'without database'])), site.endStreams()),
      () => (site.gateway = 'up'), () => (site.gateway = 'up'),
      // The set never repeats: no stream can know of a scope that comes and goes between two connections.
      () => (site.scopes = [...dice.pick([['acme'], ['globex'], ['acme', 'globex']]), `team ${dice.number()}`]),
      () => site.endStreams(),
      () => ((site.session = 0), site.endStreams()),
      () => site.session || signIn(), () => site.session || signIn(),
      () => pass(70_000),
    ],
  ];

  open();
  await pass(100);
  for (let i = 0; i < 120; i++) {
    await dice.pick(steps)(dice.pick(pages));
    if (isCalm || dice.chance(0.5)) await pass(0);
    for (const page of pages) {
      if (isCalm && !page.hasSlept) assert.deepEqual(page.resets, [], 'a reset');
      if (site.session && page.session === site.session && !hasOwnTicket) assert.deepEqual(page.errors, [], 'an old refusal');
    }
  }

  // The gateways are back, and the user is signed in. A stream that ends is authorized again, with today's scopes.
  for (const page of pages) if (page.tab.frozen && (page.returning[0] === 'visibilitychange' || dice.chance(0.5))) wake(page);
  const wasRefused = pages.some(page => page.errors.length);
  site.gateway = 'up';
  if (!site.session || !pages.some(page => !page.tab.frozen && page.session === site.session)) signIn();
  site.endStreams();
  for (let seconds = wasRefused || hasOwnTicket ? 300 : 10; seconds > 0; seconds--) await pass(1000);
  const visible = pages.filter(page => !page.tab.frozen);
  assertFresh(site, visible);
  assert.equal(world.open.length, credential === 'a function' ? new Set(visible.map(page => page.entry)).size : 1);
}

test('tabs that open, sleep, navigate and close cost the others no reset, and each visible page ends fresh', async () => {
  await forEachSeed(PATH, SEEDS, seed => playStory(seed, true));
});

test('each visible page ends fresh, also when gateways die, sessions end and scopes change', async () => {
  await forEachSeed(PATH, SEEDS, seed => playStory(seed, false));
});
