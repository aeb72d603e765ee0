// A live page in Chromium's real life: the back/forward cache, frozen tabs, a new session, new scopes and a proxy that
// drops Last-Event-ID. tests/release/browsers plays the first in Firefox and WebKit.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { after, before, test } from 'node:test';
import { isInHistory, LAST, releaseOf } from '../../release/upgrade/releases.mjs';
import { chromiumStart } from '../../support/chromium.mjs';
import { daemonStart, databaseMake, everythingStop, psql } from '../../support/harness.mjs';
import { LONG, SLOW } from '../../support/long.mjs';
import { applicationStart, playNavigation, playNewScope } from './application.mjs';

const OPTIONS = { timeout: 300_000 };
let application, browser;

before(async () => {
  await databaseMake();
  await psql(`alter table posts add tenant text default 'acme'; select rowbell.publish('posts', scope => 'tenant')`);
  daemonStart('relay');
  daemonStart('dispatcher');
  application = await applicationStart();
  browser = await chromiumStart({ ignoreDefaultArgs: ['--disable-back-forward-cache'] });
});

after(async () => {
  await browser?.close();
  await everythingStop();
});

// Tabs are driven through DevTools alone, because Playwright keeps its own pages from freezing.
async function newUser(t) {
  const session = await browser.newBrowserCDPSession(), answers = new Map();
  const { browserContextId } = await session.send('Target.createBrowserContext');
  t.after(() => session.send('Target.disposeBrowserContext', { browserContextId }));
  session.on('Target.receivedMessageFromTarget', ({ message }) => answers.get(JSON.parse(message).id)?.(JSON.parse(message)));

  async function tabOpen(url = 'about:blank') {
    const { targetId } = await session.send('Target.createTarget', { url, browserContextId, newWindow: true });
    const { sessionId } = await session.send('Target.attachToTarget', { targetId });
    const call = (method, params) => new Promise((resolve, reject) => {
      const id = answers.size + 1;
      answers.set(id, ({ result, error }) => (error ? reject(new Error(error.message)) : resolve(result)));
      session.send('Target.sendMessageToTarget', { sessionId, message: JSON.stringify({ id, method, params }) }).catch(reject);
    });
    return {
      evaluate: async expression => (await call('Runtime.evaluate', { expression, userGesture: true })).result.value,
      become: state => call('Page.setWebLifecycleState', { state }),
      close: () => session.send('Target.closeTarget', { targetId }),
    };
  }

  async function pageOpen(key, kind = 'shared') {
    await application.write(key, 'first');
    const tab = await tabOpen(`${application.origin}/${kind}/${key}`);
    await application.tells(key, 'first');
    return tab;
  }
  return { tabOpen, pageOpen };
}

async function change(key, title) {
  await application.write(key, title);
  await application.tells(key, title);
}

test('a page that is left gives up its stream and its lead, and catches up when it returns', OPTIONS, async t => {
  const wasCached = await playNavigation(application, (await newUser(t)).tabOpen, 'cached');
  t.diagnostic(`the page was cached: ${wasCached}`);
});

test('a frozen leader is replaced at once, and catches up when it resumes', OPTIONS, async t => {
  const user = await newUser(t);
  const frozen = await user.pageOpen('frozen');
  await user.pageOpen('awake');
  await frozen.become('frozen');
  await application.write('frozen', 'second');
  await change('awake', 'second');
  assert.ok(!application.told.has('frozen second'), 'the tab is not frozen');
  await frozen.become('active');
  await application.tells('frozen', 'second');
});

test('a change between two connections arrives, although the proxy drops Last-Event-ID', OPTIONS, async t => {
  await (await newUser(t)).pageOpen('proxied');
  application.endStreams();
  await change('proxied', 'second');
});

test('a plain EventSource is reset when its user has gained a scope', { ...OPTIONS, ...LONG }, async t => {
  await playNewScope(application, (await newUser(t)).tabOpen, 'plain');
});

async function assertStaysLive(t, release, streams) {
  application.releasedLibrary = execFileSync('git', ['show', `${release.commit}:client/rowbell.js`], { cwd: new URL('.', import.meta.url) });
  application.passesPosition = true;
  t.after(() => (application.passesPosition = false));
  const user = await newUser(t), [current, released] = ['current', 'released'].map(name => `${name}-${release.commit}`);
  await user.pageOpen(current);
  await user.pageOpen(released, 'released');
  for (const title of ['second', 'third']) {
    await application.hasStreams(streams);
    application.endStreams();
    for (const key of [released, current]) await change(key, title);
  }
  assert.ok(!application.told.has(`${released} was reset`));
}

const needs = (release, length = {}) => ({ ...OPTIONS, skip: length.skip || (!isInHistory(release) && 'needs the git history') });
test("a page with the last release's library stays live beside a new one, and resumes", needs(LAST), t => assertStaysLive(t, LAST, 1));
test('so does one with the library of schema 73, on a connection of its own', needs(releaseOf(73), SLOW), t => assertStaysLive(t, releaseOf(73), 2));

test('a new tab inherits no refusal, and has its own scopes at once', OPTIONS, async t => {
  const user = await newUser(t);
  await user.pageOpen('old');
  application.scopes = undefined;
  application.endStreams();
  await application.tells('old', 'unauthenticated');
  application.scopes = ['acme'];
  await user.pageOpen('signed-in');
  assert.ok(!application.told.has('signed-in unauthenticated'));

  // The stream passes a change of a scope that it lacks.
  await psql(`insert into posts values ('granted', 'first', 'globex'), ('joined', 'first', 'globex')`);
  await user.pageOpen('granted');
  application.scopes = ['acme', 'globex'];
  await application.write('granted', 'second');
  await change('old', 'second');
  await user.pageOpen('joined');
  await change('joined', 'second');
  await application.tells('granted', 'second');
});
