// Debian's WebKit and Firefox behind one interface. WebKit's driver speaks only classic WebDriver, and Firefox itself
// only WebDriver BiDi. Both protocols take the same lists of pointer and key actions.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { programStart } from '../../support/harness.mjs';
import { freePort } from '../../support/port.mjs';
import { until } from '../surface/build.mjs';

/**
 * @typedef {object} Browser
 * @property {() => Promise<Tab>} tabOpen
 * @property {() => Promise<void>} stop returns when all its processes have ended
 *
 * @typedef {object} Tab
 * @property {(url: string) => Promise<unknown>} goto
 * @property {(expression: string) => Promise<string>} evaluate the expression must yield a string
 * @property {(source: object) => Promise<unknown>} perform the actions of one input source
 * @property {(width: number, height: number) => Promise<unknown>} resize
 * @property {() => Promise<unknown>} close
 */

const HANG_MS = 180_000;

// The browsers use no service, setting or proxy of the user's desktop.
const WITHOUT_DESKTOP = {
  DBUS_SESSION_BUS_ADDRESS: 'disabled:',
  DBUS_SYSTEM_BUS_ADDRESS: 'disabled:',
  GIO_USE_PROXY_RESOLVER: 'dummy',
  GSETTINGS_BACKEND: 'memory',
  NO_AT_BRIDGE: '1',
};

// Firefox has many background services, and each version adds some. All of them begin with a name lookup.
const FIREFOX_PREFERENCES = {
  'network.dns.disabled': true,
  'network.trr.mode': 5, // no DNS over HTTPS either
  'network.proxy.type': 0,
  'network.connectivity-service.enabled': false,
  'network.captive-portal-service.enabled': false,
  // These save processes, and so time.
  'dom.ipc.processPrelaunch.enabled': false,
  'browser.newtabpage.enabled': false,
  'browser.newtab.preload': false,
  'fission.autostart': false,
  'dom.ipc.processCount': 1,
};

// Waits until a program that has just started is ready, and returns the result of `condition`.
const ready = (program, condition) => until(`the start of ${program.spawnargs.join(' ')}`, () => {
  assert.equal(program.status, undefined, program.log);
  return condition();
});

// A temporary home for a browser's programs. All that they start inherits it, which identifies their processes.
function homeMake() {
  const path = mkdtempSync(join(process.env.ROWBELL_TEST_LOGS, 'home-'));
  const variables = { HOME: path, TMPDIR: path, LANG: 'C.UTF-8', ...WITHOUT_DESKTOP };

  // If this process is killed, the kernel ends the program. A browser ends with its display, and its helpers with it.
  const start = (command, more) =>
    programStart('setpriv', ['--pdeathsig', 'TERM', ...command], { ...variables, ...more });

  // Returns whether there was such a process.
  function killIfOurs(pid) {
    try {
      return readFileSync(`/proc/${pid}/environ`, 'latin1').split('\0').includes(`HOME=${path}`) && process.kill(pid);
    } catch {
      return false; // it has ended, or is another user's
    }
  }

  async function stop() {
    await until('the end of the browser', () => readdirSync('/proc').map(Number).filter(killIfOurs).length === 0);
    rmSync(path, { recursive: true });
  }
  return { path, start, stop };
}

/** @returns {Promise<() => Promise<Tab>>} */
async function webkitConnect(home) {
  // The display's own pointer rests in its middle, which must be beside the windows.
  const xvfb = home.start(['Xvfb', '-displayfd', '1', '-nolisten', 'tcp', '-nolisten', 'unix', '-noreset',
    '-screen', '0', '2800x1000x24']);
  const [, display] = await ready(xvfb, () => /^(\d+)\n/m.exec(xvfb.log));
  const port = await freePort(), origin = `http://127.0.0.1:${port}`;
  const driver = home.start(['WebKitWebDriver', '--host=127.0.0.1', `--port=${port}`],
    { DISPLAY: `:${display}`, WEBKIT_DISABLE_COMPOSITING_MODE: '1' });
  await ready(driver, () => fetch(`${origin}/status`).catch(() => null));

  async function request(method, path, body) {
    const headers = { 'content-type': 'application/json' }, signal = AbortSignal.timeout(HANG_MS);
    const response = await fetch(origin + path, { method, headers, body: JSON.stringify(body), signal });
    const { value } = await response.json();
    assert.ok(response.ok, `${method} ${path}: ${JSON.stringify(value)}\n${driver.log}`);
    return value;
  }

  const capabilities = { alwaysMatch: { timeouts: { script: HANG_MS } } };
  const { sessionId } = await request('POST', '/session', { capabilities });
  const session = `/session/${sessionId}`;
  const firstTab = await request('GET', `${session}/window`); // it stays open: a session ends with its last tab
  let currentTab = firstTab;

  const inTab = handle => async (method, path, body) => {
    if (handle !== currentTab) await request('POST', `${session}/window`, { handle });
    currentTab = handle;
    return request(method, session + path, body);
  };

  return async () => {
    // A window, because a new tab stays hidden and the pointer cannot reach it.
    const send = inTab((await inTab(firstTab)('POST', '/window/new', { type: 'window' })).handle);
    return {
      goto: url => send('POST', '/url', { url }),
      evaluate: expression => send('POST', '/execute/sync', { script: `return ${expression}`, args: [] }),
      perform: source => send('POST', '/actions', { actions: [source] }),
      resize: (width, height) => send('POST', '/window/rect', { width, height }),
      close: () => send('DELETE', '/window'),
    };
  };
}

/** @returns {Promise<() => Promise<Tab>>} */
async function firefoxConnect(home) {
  writeFileSync(join(home.path, 'user.js'), Object.entries(FIREFOX_PREFERENCES)
    .map(([name, value]) => `user_pref("${name}", ${JSON.stringify(value)});\n`).join(''));
  const firefox = home.start(['firefox-esr', '--headless', '--no-remote', '--profile', home.path,
    '--remote-debugging-port=0'], { MOZ_CRASHREPORTER_DISABLE: '1' });
  const [, origin] = await ready(firefox, () => /WebDriver BiDi listening on (\S+)\n/.exec(firefox.log));
  const socket = new WebSocket(`${origin}/session`), answers = new EventTarget();
  socket.onmessage = ({ data }) => {
    const answer = JSON.parse(data);
    answers.dispatchEvent(new CustomEvent(answer.id, { detail: answer }));
  };
  await once(socket, 'open', { signal: AbortSignal.timeout(HANG_MS) });
  let lastId = 0;

  async function request(method, params) {
    socket.send(JSON.stringify({ id: ++lastId, method, params }));
    const [{ detail }] = await once(answers, `${lastId}`, { signal: AbortSignal.timeout(HANG_MS) })
      .catch(() => assert.fail(`${method}: no answer\n${firefox.log}`));
    assert.equal(detail.type, 'success', `${method}: ${detail.message}`);
    return detail.result;
  }

  await request('session.new', { capabilities: {} });
  return async () => {
    const { context } = await request('browsingContext.create', { type: 'tab' });
    const send = (method, params) => request(method, { context, ...params });
    return {
      goto: url => send('browsingContext.navigate', { url, wait: 'complete' }),
      async evaluate(expression) {
        const { result, exceptionDetails } =
          await request('script.evaluate', { expression, target: { context }, awaitPromise: false });
        assert.ok(result, exceptionDetails?.text);
        return result.value;
      },
      perform: source => send('input.performActions', { actions: [source] }),
      resize: (width, height) => send('browsingContext.setViewport', { viewport: { width, height } }),
      close: () => send('browsingContext.close'),
    };
  };
}

const CONNECT = { WebKit: webkitConnect, Firefox: firefoxConnect };
export const ENGINES = Object.keys(CONNECT);

/** @param {string} engine one of ENGINES @returns {Promise<Browser>} */
export async function browserStart(engine) {
  const home = homeMake();
  try {
    return { tabOpen: await CONNECT[engine](home), stop: home.stop };
  } catch (error) {
    await home.stop();
    throw error;
  }
}
