// Each adapter keeps a page live, whatever the timing (story.mjs). The hooks are in tests/client/browser/live.test.mjs.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { broadcastQueryClient } from '@tanstack/query-broadcast-client-experimental';
import * as tanstack5 from '@tanstack/query-core';
import * as tanstack4 from 'query-core-4';
import { connect, refresher } from '../../client/rowbell.js';
import { connectRows } from '../../client/rows.js';
import { connectQueryClient, queryClientOptions } from '../../client/tanstack.js';
import { forEachSeed, Story } from './story.mjs';
import { World } from './world.mjs';

const SEEDS = process.env.ROWBELL_TEST_LONG ? 40 : 3;
const keysByTable = { posts: [['posts'], ['posts', 'list']] }; // both match the query
const queryKey = ['posts', 'list'];
const PROMISES = ['a promise', 'a promise with a default queryFn', 'a promise for a known query'];

function testLive(name, open) {
  const title = `a live page advances and ends with the newest state: ${name}`;
  test(title, () => forEachSeed('tests/client/live.test.mjs', SEEDS, async seed => {
    const story = new Story(seed);
    const restore = story.replaceGlobals();
    try {
      await story.play(open(story));
    } finally {
      restore();
    }
  }));
}

testLive('refresher', story => {
  let shown;
  const refresh = refresher(async () => (shown = await story.read(AbortSignal.timeout(30_000))), story.host);
  refresh();
  connect('/events', { keysByTable, onReady: refresh, invalidate: refresh, invalidateAll: refresh }, story.host);
  return { shown: () => shown, hasTimeout: true };
});

testLive('rows', story => {
  let shown, stopOther;
  const rows = connectRows('/events', {}, story.host);
  rows.watch('posts/p1', async () => (shown = await story.read()));
  const watchAnother = () => {
    stopOther?.();
    stopOther = rows.watch(`tags/${story.dice.number()}`, () => {});
  };
  return { shown: () => shown, steps: { watchAnother } };
});

// Without a staleTime, each mount would fetch and so hide a lost change.
const clientOf = ({ QueryClient }) => new QueryClient({
  defaultOptions: { queries: { staleTime: Infinity, retry: true, retryDelay: 1000 } },
  logger: { error() {} },
});

// A component that comes and goes. It may be preceded by a prefetch, and may let TanStack Query abort its request.
function component(story, tanstack, client) {
  const usesSignal = story.dice.chance(0.5);
  const query = { queryKey, queryFn: context => story.read(usesSignal ? context.signal : undefined) };
  let unsubscribe;
  const mount = () => void (unsubscribe ??= new tanstack.QueryObserver(client, query).subscribe(() => {}));
  const unmount = () => (unsubscribe = void unsubscribe?.());
  if (story.dice.chance(0.7)) mount();
  else client.prefetchQuery(query);
  return { shown: () => client.getQueryData(queryKey), steps: { mount, unmount }, calm: mount };
}

for (const [version, tanstack] of [[4, tanstack4], [5, tanstack5]]) {
  testLive(`TanStack Query ${version}`, story => {
    const client = clientOf(tanstack);
    connectQueryClient(client, '/events', { keysByTable }, story.host);
    return component(story, tanstack, client);
  });

  testLive(`TanStack Query ${version} with rows`, story => {
    const client = clientOf(tanstack);
    connectRows('/events', {}, story.host).watch('posts/p1', () => queryClientOptions(client).invalidate([queryKey]));
    return component(story, tanstack, client);
  });

  testLive(`TanStack Query ${version} with an infinite query`, story => {
    const client = clientOf(tanstack);
    connectQueryClient(client, '/events', { keysByTable }, story.host);
    const observer = new tanstack.InfiniteQueryObserver(client, {
      queryKey,
      queryFn: ({ pageParam }) => (pageParam ? 'a later page' : story.read()),
      initialPageParam: 0,
      getNextPageParam: (_, pages) => pages.length,
    });
    observer.subscribe(() => {});
    const scroll = () => void observer.fetchNextPage();
    return { shown: () => observer.getCurrentResult().data?.pages[0], steps: { scroll }, overlaps: true };
  });

  test(`TanStack Query ${version}: one fetch follows all changes during the first fetch`, async t => {
    const story = new Story(1);
    t.after(story.replaceGlobals());
    const client = clientOf(tanstack);
    new tanstack.QueryObserver(client, { queryKey, queryFn: () => story.read() }).subscribe(() => {});
    for (let i = 0; i < 3; i++) {
      story.write();
      queryClientOptions(client).invalidate(keysByTable.posts);
    }
    for (const version of [1, 4]) {
      story.requests[0].answer();
      await story.world.pass(0);
      assert.equal(client.getQueryData(queryKey), version);
    }
    assert.equal(story.requestCount, 2);
  });

  test(`TanStack Query ${version}: data that is hydrated after its change is fetched again, once`, async t => {
    for (const kind of ['a new query', 'a known query', ...version > 4 ? PROMISES : []]) await t.test(kind, async t => {
      const story = Object.assign(new Story(1), { isStreamUp: true });
      t.after(story.replaceGlobals());
      const client = clientOf(tanstack), server = clientOf(tanstack), query = { queryKey, queryFn: () => story.read() };
      const answer = async () => (story.requests[0]?.answer(), story.world.pass(1000));
      if (kind.includes('default') || kind.includes('for a')) client.setQueryDefaults(queryKey, { queryFn: query.queryFn });
      if (kind.endsWith('a known query')) client.setQueryData(queryKey, 0);
      connectQueryClient(client, '/events', { keysByTable }, story.host);
      await story.world.pass(1000);
      server.prefetchQuery(query);
      if (!PROMISES.includes(kind)) await answer();
      const prefetched = tanstack.dehydrate(server, { shouldDehydrateQuery: () => true });
      story.write();
      story.world.open[0].change('2');
      await story.world.pass(1000);

      tanstack.hydrate(client, prefetched);
      new tanstack.QueryObserver(client, query).subscribe(() => {});
      for (let i = 0; i < 4; i++) await answer();
      assert.deepEqual([client.getQueryData(queryKey), story.requestCount], [2, 2]);

      // An optimistic update cancels a fetch. No other may start.
      client.refetchQueries();
      await client.cancelQueries();
      await story.world.pass(1000);
      assert.equal(story.requestCount, 3);
    });
  });

  test(`TanStack Query ${version}: a shown query that is hydrated with older data ends fresh, each time`, async t => {
    const shapes = { text: String, bigint: n => ({ n: BigInt(n) }), map: n => new Map([['n', n]]), list: n => [{ n }] };
    for (const [name, shape] of Object.entries(shapes)) await t.test(name, async t => {
      const page = await pageOf(t, tanstack, shape);
      page.mount();
      await page.change();
      for (let time = 0; time < 3; time++) {
        await page.hydrate(shape(1));
        assert.deepEqual(page.client.getQueryData(queryKey), shape(2));
      }
    });
  });

  test(`TanStack Query ${version}: equal hydrated data is fetched again only if the cache's is outdated`, async t => {
    const page = await pageOf(t, tanstack, n => [{ n }]), unmount = page.mount();
    await page.change();
    const { fetches } = page;
    await page.hydrate([{ n: 2 }]);
    assert.equal(page.fetches, fetches);

    unmount();
    await page.change();
    await page.hydrate([{ n: 2 }]);
    page.mount();
    await page.world.pass(1000);
    assert.deepEqual(page.client.getQueryData(queryKey), [{ n: 3 }]);
  });
}

// A page whose API answers with shape(version) after `delayMs`. Pages of one story see the same row.
async function pageOf(t, tanstack, shape, story) {
  if (!story) t.after((story = Object.assign(new Story(1), { isStreamUp: true, row: 1 })).replaceGlobals());
  const { world } = story, client = clientOf(tanstack);
  const queryFn = () => new Promise(resolve => setTimeout(resolve.bind(null, shape(story.row, ++page.fetches)), page.delayMs));
  const page = {
    story, world, client, fetches: 0, delayMs: 20,
    mount: () => new tanstack.QueryObserver(client, { queryKey, queryFn }).subscribe(() => {}),
    async change() {
      await world.pass(1000);
      story.row++;
      for (const source of world.open) source.change(String(story.row));
      await world.pass(1000);
    },
    async hydrate(data) {
      const server = clientOf(tanstack);
      server.setQueryData(queryKey, data);
      tanstack.hydrate(client, tanstack.dehydrate(server));
      await world.pass(1000);
    },
  };
  connectQueryClient(client, '/events', { keysByTable, share: false }, story.host);
  await world.pass(1000);
  return page;
}

async function broadcastingTabs(t, shape) {
  const first = await pageOf(t, tanstack5, shape), tabs = [first, await pageOf(t, tanstack5, shape, first.story)];
  tabs[1].delayMs = 50;
  for (const { client } of tabs) t.after(broadcastQueryClient({ queryClient: client, options: { type: 'simulate' } }));
  return tabs;
}

test('tabs with broadcastQueryClient come to rest, also if each answer differs', async t => {
  const shapes = { equal: n => ({ n }), different: (n, fetches) => ({ n, at: `${Date.now()} ${fetches}` }) };
  for (const [name, shape] of Object.entries(shapes)) await t.test(name, async t => {
    const tabs = await broadcastingTabs(t, shape);
    for (const tab of tabs) tab.mount();
    await tabs[0].change();
    await tabs[0].world.pass(10_000);
    for (const { client, fetches } of tabs) {
      assert.equal(client.getQueryData(queryKey).n, 2);
      assert.ok(fetches <= 4, `${fetches} fetches`); // two for the mount, and two for the change
    }
  });
});

test("another tab's late answer leaves no tab stale", async t => {
  const [shown, slow] = await broadcastingTabs(t, n => ({ n }));
  shown.mount();
  await shown.world.pass(1000);
  slow.delayMs = 5000;
  for (const row of [2, 3]) {
    const unmount = slow.mount();
    slow.client.refetchQueries();
    unmount();
    await shown.change();
    await shown.world.pass(10_000);
    assert.deepEqual(shown.client.getQueryData(queryKey), { n: row });
  }
});

test('the TanStack adapter accepts an object that has only invalidateQueries', () => {
  const calls = [];
  const options = queryClientOptions({ invalidateQueries: async filters => void calls.push(filters?.queryKey) });
  options.invalidate([['posts'], ['tags']]);
  options.invalidateAll();
  assert.deepEqual(calls, [['posts'], ['tags'], undefined]);
});

test('a refresher loads at once, then five times a second, and last for the last call', async () => {
  const world = new World(), start = world.now, loads = [];
  const refresh = refresher(call => loads.push(`${call} at ${world.now - start}`), world.tab().host);
  for (let call = 0; call < 15; call++) {
    refresh(call);
    await world.pass(30);
  }
  await world.pass(1000);
  refresh('late');
  assert.deepEqual(loads, ['0 at 0', '6 at 200', '13 at 400', '14 at 600', 'late at 1450']);
});

test('a refresher reports a failed load, and repeats it after a growing delay or at the next call', async () => {
  const world = new World(), start = world.now, loads = [], errors = [];
  const host = { ...world.tab().host, reportError: error => errors.push(error.message) };
  const refresh = refresher(name => {
    loads.push(`${name} at ${world.now - start}`);
    if (name === 'bad') throw new Error('down');
  }, host);
  for (const [name, ms] of [['bad', 3000], ['good', 60_000], ['bad', 1000]]) {
    refresh(name);
    await world.pass(ms);
  }
  assert.deepEqual(loads, ['bad at 0', 'bad at 1000', 'bad at 2500', 'good at 3000', 'bad at 63000', 'bad at 64000']);
  assert.deepEqual(errors, Array(5).fill('down'));
});

test('a row that is no longer watched is not fetched again', async () => {
  for (const outcome of ['answer', 'fail']) {
    const story = Object.assign(new Story(1), { isStreamUp: true });
    const stop = connectRows('/events', {}, { ...story.host, reportError() {} }).watch('posts/p1', () => story.read());
    await story.world.pass(0);
    story.world.open[0].change('2');
    await story.world.pass(250);
    stop();
    story.requests[0][outcome]();
    await story.world.pass(60_000);
    assert.deepEqual([story.requestCount, story.world.timers.size], [1, 0]);
  }
});

test('an exception in keysByTable does not stop later invalidations', async () => {
  const world = Object.assign(new World(), { position: '1' }), invalidated = [];
  const posts = key => [['posts', BigInt(key).toString()]];
  connect('/events', { keysByTable: { posts }, invalidate: keys => invalidated.push(...keys) }, world.tab().host);
  await world.pass(0);
  world.open[0].change('2', 'no number');
  await assert.rejects(world.pass(250), SyntaxError);
  world.open[0].change('3', '7');
  await world.pass(250);
  assert.deepEqual(invalidated, [['posts', '7']]);
});
