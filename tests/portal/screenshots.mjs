// Run by dev/screenshots. A shop's customer has three endpoints, and one of them has begun to fail. Real processes make
// the newest attempts; those of the day before are inserted. The URLs are exchanged once no process can send to them.
import { fileURLToPath } from 'node:url';
import { chromiumStart } from '../support/chromium.mjs';
import { daemonStart, psqlWait } from '../support/harness.mjs';
import { fixtureStart } from './fixture.mjs';

const [directory, all] = process.argv.slice(2);
const flags = ['--name', 'Example Shop', '--colour', '#0f766e', '--logo', fileURLToPath(new URL('logo.svg', import.meta.url)),
  '--return-url', 'https://shop.example/settings/webhooks'];
const { sql, link, portal, receiver, stop } = await fixtureStart({ flags, deliver: false });

async function runShop() {
  await sql("insert into orders select 47000 + n, 'acme', 'new', n from generate_series(1, 1200) n");
  daemonStart('relay');
  await psqlWait('select count(*) = 0 from rowbell.events where fanned_out_at is null');
  const dispatcher = daemonStart('dispatcher', '--lanes', 'webhook', '--allow-egress', '127.0.0.1', '--allow-customer-egress', '127.0.0.1');
  await sql("select rowbell.declare_type('invoice.paid', 'An invoice was paid in full', true)");
  const acme = await link('acme', { types: ['orders.*', 'invoice.paid'], options: { expire_after: '3 days' } });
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
  await sql(`
    insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, class, status, total_ms)
    select s.id, e.seq, 1, now() - interval '1 minute' - (n + 130 * sin(n / 190.0) + 9 * sin(n / 17.0)) * interval '70 s',
           case when failed then 'http_5xx' else 'delivered' end, case when failed then 503 else 200 end, 80
      from rowbell.subscriptions s, rowbell.events e, lateral (select 48200 - e.key::int as n) k,
           lateral (select n between 520 and 565 or n % 211 = 210 as failed) f
     where s.description like 'Starts%' and n >= 0`);
  return acme.link;
}

async function takePictures(browser, address, prefix, width, colorScheme) {
  const page = await browser.newPage({ deviceScaleFactor: 1.25, viewport: { width, height: width > 600 ? 960 : 760 }, colorScheme });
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
  await picture('endpoint', 'Attempts', width < 600);
  if (!all) return;
  await click('orders.update');
  await picture('attempt', 'Request body', false);
  await click('Close');
  await click('Send example');
  await picture('example', 'Send an example event', false);
  await click('Cancel');
  await click('7 days');
  await click(/^Filter$/);
  await page.getByLabel('Event type').selectOption('orders.update');
  await picture('filter', 'Filter the list', false);
  await click('Apply');
  await page.locator('.step').last().click();
  await page.locator('.chosen').waitFor();
  await picture('found', 'Attempts');
  await click('Replay');
  await picture('replay', 'Replay events', false);
  await click('Cancel');
  await click('Rotate secret');
  await click(/^Rotate$/);
  await picture('secret', 'whsec_', false);
  for (const name of ['Done', 'Edit', 'Advanced', 'OAuth2']) await click(name);
  await picture('form', 'Token URL');
  await click(/^Events$/);
  await picture('events', 'Newest first');
  await page.locator('#events .opener').nth(1).click();
  await picture('event', 'Event ID', false);
  await click('Close');
  await click('Event types');
  await page.locator('summary', { hasText: 'orders.update' }).click();
  await picture('types', 'JSON Schema');
  await page.goto((await link(`initech-${prefix}`, { options: { allow_pull: true } })).link);
  await click('Add endpoint');
  await page.getByLabel('Delivery').selectOption('pull');
  await page.getByLabel('orders.create').check();
  await picture('pull-form', 'Delivery');
  await page.getByRole('button', { name: 'Add endpoint' }).click();
  await picture('pull-key', 'rbk_', false);
  await click(/^Done$/);
  await picture('pull', 'How to poll');
  await page.goto((await link('globex')).link);
  await picture('empty', 'No endpoints yet');
  await sql("select rowbell.revoke_portal_links('globex')");
  await click('Event types');
  await picture('expired', 'Back to the application');
}

const browser = await chromiumStart();
try {
  const address = await runShop();
  await takePictures(browser, address, '', 1280, 'light');
  const others = [['dark-', 1280, 'dark'], ['phone-', 380, 'dark'], ['phone-light-', 380, 'light']];
  for (const look of all ? others : []) await takePictures(browser, address, ...look);
} finally {
  await browser.close();
  await stop();
}
