// Run by dev/screenshots. A shop sends orders to its partners: one is down, and one rejects refunds. Real processes make the jobs,
// attempts and findings. The charts' samples and the outage's start are invented, because real ones would take an hour.
import { randomBytes } from 'node:crypto';
import { openReceiver } from '../../support/receiver.mjs';
import { chromiumStart } from '../../support/chromium.mjs';
import { daemonStart, databaseMake, everythingStop, logMatch, programStart, psql, psqlWait } from '../../support/harness.mjs';

const [directory, all] = process.argv.slice(2);
const bin = process.env.ROWBELL_TEST_BIN;
const environment = { ROWBELL_SECRET_KEY: randomBytes(32).toString('base64'), ROWBELL_ALLOW_EGRESS: '127.0.0.1/32' };
const rowbell = (...args) => programStart(`${bin}/cli/rowbell`, args, environment);

const partners = await openReceiver(null, ({ path, body }) => {
    if (path === '/warehouse') return [503, {}, 'upstream is unavailable'];
    if (path === '/billing' && body.includes('order.refunded')) return [422, {}, 'unknown invoice'];
});

const record = (type, count) => psql(`
    select rowbell.record('${type}', 'order/' || 48200 + n, jsonb_build_object('amount', 1900 + n * 350, 'currency', 'EUR'))
      from generate_series(1, ${count}) n`);

const streams = [];

// Starts a gateway with some open streams. The first returns with a position that gets a reset.
async function serveBrowsers(count) {
    const [, address] = await logMatch(daemonStart('gateway', '--listen', '127.0.0.1:0'), /gateway_started.* listen=(\S+)/);
    for (let i = 0; i < count; i++) streams.push(await fetch(`http://${address}/events?last_event_id=${i === 0 ? 1 : 0}`));
}

async function runShop() {
    await databaseMake();
    await psql(`select rowbell.declare_type(t, t, true) from unnest('{order.paid,order.refunded}'::text[]) t;
                select rowbell.add_index('search', '{posts.*}', null, '{"target": "postgres"}')`);
    for (const [name, type] of [['warehouse', 'order.paid'], ['billing', 'order.*']]) {
        const url = `${partners.url}/${name}`;
        await rowbell('subscription', 'add', 'webhook', name, url, '--type', type, '--allow-http', '--status', '422=reject').ended;
    }
    daemonStart('relay');
    await Promise.all([14, 11].map(serveBrowsers));
    for (let i = 0; i < 2; i++) programStart(`${bin}/dispatcher/rowbell-dispatcher`, [], environment);
    await psqlWait(`select count(*) = 2 from rowbell.processes where shards ->> 'webhook' = '32'`);
    await record('order.refunded', 3);
    await psqlWait('select jobs_poisoned = 3 from rowbell.status');
    await record('order.paid', 110);
    await psqlWait(`select count(*) >= 110 and exists (select from rowbell.history) from rowbell.attempts where status = 200`);
    await psqlWait('select min(clients) > 10 and count(*) = 2 from rowbell.gateway_reports()');
    await psql(`
        update rowbell.subscription_state set failing_since = now() - interval '11 minutes' where failing_since is not null;
        delete from rowbell.history;
        select setseed(0.4);
        insert into rowbell.history
        select now() - ago * interval '1 minute', random() * 0.8 + 4 * burst, (ago < 11)::int, greatest(110 - 10 * ago, random() * 4 + 30 * burst),
               rate * 60, case when ago < 11 then 9 + random() * 6 else 0 end, 110 + random() * 40 + 160 * burst, rate, 0, true
          from generate_series(0, 58) ago, exp((ago - 36) ^ 2 / -6) burst,
               round((1.5 + sin(ago / 8.0) / 4 + random() / 4 + burst)::numeric, 1) rate;
        update rowbell.subscriptions set created_at = now() - interval '9 days';
        delete from rowbell.subscription_history;
        insert into rowbell.subscription_history
        select step, s.id, date_bin(step * interval '1 minute', h.sampled_at, 'epoch'), max(h.backlog),
               sum(h.delivered * (1 - h.failing) / 2), sum(h.failed), max(h.p99_ms)
          from rowbell.history h, rowbell.subscriptions s, unnest('{1,60}'::int[]) step where s.name = 'warehouse' group by 1, 2, 3;
        analyze`);
}

// Adds a file with tables, a joined index and a schedule, and a backfill that is under way.
async function addCatalog() {
    const file = {
        name: 'storefront',
        tables: { brands: {}, products: { include: ['title', 'price'], soft_delete: 'deleted_at', webhook: true } },
        subscriptions: {
            catalog: { kind: 'index', target: 'postgres', types: ['products.*'], join: ['brands.name'] },
            erp: { kind: 'webhook', url: `${partners.url}/erp`, allow_http: true, types: ['products.*'] },
        },
        types: { 'report.due': { description: 'The nightly report is due' } },
        schedules: { nightly: { cron: '0 3 * * *', type: 'report.due' } },
    };
    await psql(`
        create table brands (id int primary key, name text);
        create table products (id int primary key, title text, price int, deleted_at date, brand_id int references brands);
        create index on products (brand_id);
        insert into products select generate_series(1, 900);
        analyze products`);
    await psql(`select rowbell.apply('${JSON.stringify(file)}'); select rowbell.run_timer(key => 'nightly'), rowbell.backfill('erp', rate => 10)`);
    await psqlWait('select max(rows_sent) > 20 from rowbell.index_walks');
}

async function takePictures(browser) {
    const [, url, token] = await logMatch(rowbell('console', '--edit-webhooks', '--listen', '127.0.0.1:0'), /(http:\S+\/)(#token=\w+)\n/);
    const page = await browser.newPage({ deviceScaleFactor: 1.25 });
    page.on('pageerror', console.error);
    await page.goto(url + token);
    async function picture(name, path, { width = 1280, height = 760, colorScheme = 'light', fullPage = false, prepare } = {}) {
        await page.setViewportSize({ width, height });
        await page.emulateMedia({ colorScheme });
        await page.goto(`${url}#/${path}`);
        await page.evaluate(() => new Promise(requestAnimationFrame)); // after hashchange
        await page.locator('.loading').waitFor({ state: 'detached' });
        if (await page.locator('#problem').isVisible()) throw new Error(await page.locator('#problem').innerText());
        await prepare?.();
        await page.screenshot({ path: `${directory}/console-${name}.png`, fullPage });
        await page.keyboard.press('Escape'); // closes a dialog
    }
    async function selectRows() {
        for (const row of [0, 1, 2]) await page.locator('tbody input').nth(row).check();
    }
    await picture('light', '', { fullPage: true });
    await picture('dark', 'jobs', { colorScheme: 'dark', prepare: selectRows });
    await picture('phone', 'attempts', { width: 380 });
    if (!all) return;
    await picture('phone-overview', '', { width: 380, height: 1500, colorScheme: 'dark' });
    await picture('day', '?range=24h');
    for (const path of ['subscriptions', 'jobs', 'events', 'events/3', 'failures']) await picture(`phone-${path.replace('/', '-')}`, path, { width: 380 });
    for (const path of ['events', 'events/3', 'attempts', 'failures']) await picture(path.replace('/', '-'), path);
    await picture('form', 'subscriptions/billing', { prepare: () => page.getByRole('button', { name: 'Change' }).click() });
    await addCatalog();
    for (const [prefix, width] of [['', 1280], ['phone-', 380]]) {
        for (const path of ['subscriptions/warehouse', 'subscriptions/erp', 'subscriptions/catalog', 'tables', 'types', 'timers', '']) {
            await picture(prefix + (path.replace('/', '-') || 'backfills'), path, { width, fullPage: true });
        }
        await picture(`${prefix}managed`, 'subscriptions/erp', { width, prepare: () => page.getByRole('button', { name: 'Change' }).click() });
    }
}

const browser = await chromiumStart();
try {
    await runShop();
    await takePictures(browser);
} finally {
    await browser.close();
    await Promise.all(streams.map((stream) => stream.body.cancel()));
    await everythingStop();
    partners.close();
}
