// A page as a user meets it: the pointer clicks, the keyboard types, and the eye waits for a text.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { until } from '../surface/build.mjs';

const IN_PAGE = readFileSync(new URL('in_page.js', import.meta.url), 'utf8');
const HEIGHT = 900;

export const WIDE = 1280, NARROW = 600;
export const KEYS = { control: '\uE009', enter: '\uE006', escape: '\uE00C' };

/** @param {import('./engines.mjs').Browser} browser @param {string} url */
export async function pageOpen(browser, url) {
  const tab = await browser.tabOpen();

  // Calls a function of in_page.js.
  const ask = async (name, ...values) =>
    JSON.parse(await tab.evaluate(`JSON.stringify(probe.${name}(...${JSON.stringify(values)}) ?? null)`));

  // Like until, but a failure shows the page. `what` is a function, so that it can report the last obstacle.
  const waitFor = (what, condition) => until('it', condition).catch(async cause => {
    const state = { errors: await ask('errors'), text: await ask('texts', 'body') };
    throw new Error(`${what()}: ${cause.message}\n${JSON.stringify(state)}`, { cause });
  });

  const keyboard = actions => tab.perform({ type: 'key', id: 'keyboard', actions });
  const stroke = value => [{ type: 'keyDown', value }, { type: 'keyUp', value }];

  const page = {
    texts: selector => ask('texts', selector),
    press: key => keyboard(stroke(key)),

    async goto(address) {
      await tab.goto(address);
      await tab.evaluate(`(() => { ${IN_PAGE}; return ''; })()`);
    },

    async resize(width) {
      await tab.resize(width, HEIGHT);
      await waitFor(() => `a width of ${width}`, async () => await ask('width') === width);
    },

    // Waits until an element has the text, and returns all its text.
    sees: (text, selector = 'body') =>
      waitFor(() => `"${text}" in ${selector}`, async () => (await page.texts(selector)).find(it => it.includes(text))),

    counts: (selector, count) =>
      waitFor(() => `${count} of ${selector}`, async () => (await page.texts(selector)).length === count),

    // Clicks the first control that has this text or label. With a selector, it may be any element.
    async click(name, selector) {
      let aim;
      await waitFor(() => `a click on "${name}" (${aim?.obstacle ?? 'the pointer misses it'})`, async () => {
        aim = await ask('aim', name, selector);
        if (!aim.point) return false;
        await tab.perform({ type: 'pointer', id: 'mouse', actions: [
          { type: 'pointerMove', duration: 0, ...aim.point },
          { type: 'pointerDown', button: 0 },
          { type: 'pointerUp', button: 0 },
        ] });
        return await until('the click', () => ask('outcome')) === 'hit';
      });
      await ask('disarm');
    },

    async fill(label, text) {
      await page.click(label, 'input');
      const [controlDown, controlUp] = stroke(KEYS.control);
      await keyboard([controlDown, ...stroke('a'), controlUp, ...[...text].flatMap(stroke)]);
      await waitFor(() => `"${text}" in the field ${label}`, async () => await ask('focusedValue') === text);
    },

    // The pointer must reach every control, and nothing may stick out.
    async checkLayout() {
      assert.deepEqual(await ask('covered'), []);
      assert.equal(await ask('overflow'), 0, 'the page is wider than its window');
    },

    async close() {
      const errors = await ask('errors');
      await tab.close();
      assert.deepEqual(errors, []);
    },
  };
  await page.goto(url);
  await page.resize(WIDE);
  return page;
}
