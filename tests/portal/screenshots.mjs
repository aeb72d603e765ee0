// Run by dev/screenshots. A shop's customer has three endpoints, and one of them has begun to fail. Real processes make
// the attempts. Only the URLs are exchanged afterwards, once no process can send to them.
import { fileURLToPath } from 'node:url';
import { chromiumStart } from '../browser/chromium.mjs';
import { daemonStart, psqlWait } from '../browser/harness.mjs';
import { fixtureStart } from './fixture.mjs';

const [directory, all] = process.argv.slice(2);
const flags = ['--name', 'Example Shop', '--colour', '#0f766e', '--logo', fileURLToPath(new URL('logo.svg', import.meta.url))];
const { sql, link, portal, receiver, stop } = await fixtureStart({ flags, deliver: false });

async function runShop() {
  daemonStart('relay');
  const dispatcher = daemonStart('dispatcher', '--lanes', 'webhook', '--allow-egress', '127.0.0.1');
  await sql("select rowbell.declare_type('invoice.paid', 'An invoice was paid in full', true)");
  const acme = await link('acme', { types: ['orders.*', 'invoice.paid'] });
  const add = (name, description, types, include) =>
    portal.request(acme.token, 'POST', '/endpoints', { url: `${receiver.url}/${name}`, description, types, include });
  await add('warehouse', 'Starts the packing of an order', ['orders.create', 'orders.update'], ['status', 'total']);
  await add('analytics', 'Sales dashboard', ['orders.*']);
  await add('billing', 'Bookkeeping', ['invoice.paid']);
  await sql("insert into orders select 48200 + n, 'acme', 'new', 19.5 * n from generate_series(1, 4) n");
  await psqlWait('select count(*) = 8 from rowbell.attempts');
  receiver.answer = ({ path }) => (path === '/warehouse' ? [503, 'upstream is unavailable'] : [200, 'ok']);
  await sql("update orders set status = 'paid' where id = 48201");
  await psqlWait('select count(*) = 2 from rowbell.attempts where status = 503');
  dispatcher.kill();
  await dispatcher.ended;
  await sql("update rowbell.subscriptions set settings = replace(settings::text, $1, 'https://hooks.acme.example')::jsonb", [receiver.url]);
  return acme.link;
}

async function takePictures(browser, address, prefix, width, colorScheme) {
  const page = await browser.newPage({ deviceScaleFactor: 1.25, viewport: { width, height: 760 }, colorScheme });
  page.on('pageerror', console.error);
  const click = name => page.getByText(name).first().click();
  async function picture(name, text, fullPage = true) {
    await page.getByText(text).first().waitFor();
    await page.mouse.move(0, 0);
    if (all || name === 'endpoint') await page.screenshot({ path: `${directory}/portal-${prefix}${name}.png`, fullPage });
  }
  await page.goto(address);
  await picture('endpoints', 'Failing');
  await click('/warehouse');
  await picture('endpoint', 'Attempts');
  if (!all) return;
  await click('orders.update');
  await picture('attempt', 'Request body', false);
  await click('Close');
  await click('Replay');
  await picture('replay', 'Replay events', false);
  await click('Cancel');
  await click('Rotate secret');
  await click(/^Rotate$/);
  await picture('secret', 'whsec_', false);
  for (const name of ['Done', 'Edit', 'Advanced', 'OAuth2']) await click(name);
  await picture('form', 'Token URL');
  await click('Event types');
  await page.locator('summary', { hasText: 'orders.update' }).click();
  await picture('types', 'JSON Schema');
  await page.goto((await link('globex')).link);
  await picture('empty', 'No endpoints yet');
}

const browser = await chromiumStart();
try {
  const address = await runShop();
  await takePictures(browser, address, '', 1280, 'light');
  if (all) await takePictures(browser, address, 'phone-', 380, 'dark');
} finally {
  await browser.close();
  await stop();
}
