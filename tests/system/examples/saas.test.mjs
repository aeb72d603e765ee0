// examples/saas, set up by the commands of its README in one shell. Only the login and the ports are replaced.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { test } from 'node:test';
import { chromiumStart } from '../../support/chromium.mjs';
import { blocks, freePort, path, psql, root, server, until } from '../../support/world.mjs';

const HANG = { timeout: 900_000 };
const ports = { 3000: await freePort(), 4000: await freePort(), 8080: await freePort(), 8090: await freePort() };
const withPorts = text => text.replace(/\b(3000|4000|8080|8090)\b/g, port => ports[port]);
const [LOGIN, CREATE, DEPLOY, START, TENANTS, ENDPOINT, WRITE, SEARCH, GONE, REMOVE, ...OTHERS] =
  blocks('examples/saas/README.md', 'sh').map(withPorts);
const IDLE = `select not exists (select from rowbell.job_states)
                 and not exists (select from rowbell.events where fanned_out_at is null)`;

// Copies a package of the tests with its dependencies, so that `npm install` needs no registry.
function copyPackage(name, folder) {
  const source = `${root}tests/node_modules/${name}`;
  cpSync(source, `${folder}/node_modules/${name}`, { recursive: true });
  const { dependencies, optionalDependencies } = JSON.parse(readFileSync(`${source}/package.json`));
  for (const other of Object.keys({ ...dependencies, ...optionalDependencies })) copyPackage(other, folder);
}

// Returns a folder with the parts of the source that the page uses.
function checkout() {
  const folder = mkdtempSync(`${tmpdir()}/rowbell-saas-`), example = `${folder}/examples/saas`;
  mkdirSync(example, { recursive: true });
  symlinkSync(`${root}client`, `${folder}/client`);
  for (const file of readdirSync(`${root}examples/saas`).filter(name => !/node_modules|-lock/.test(name))) {
    writeFileSync(`${example}/${file}`, withPorts(readFileSync(`${root}examples/saas/${file}`, 'utf8')));
  }
  copyPackage('pg', example);
  return folder;
}

// The reader's shell. `run` returns what was printed while its commands ran.
function terminal(t) {
  const cwd = checkout();
  const env = { HOME: cwd, PATH: `${dirname(process.execPath)}:${path}`, npm_config_offline: 'true',
    npm_config_update_notifier: 'false', npm_config_audit: 'false' };
  const bash = spawn('bash', ['-e'], { cwd, env: { ...process.env, ...env } });
  const closed = new Promise(resolve => bash.on('close', resolve));
  const shell = { output: '', errors: '', run };
  bash.stdout.on('data', chunk => shell.output += chunk);
  bash.stderr.on('data', chunk => shell.errors += chunk);
  bash.stdin.write("trap 'kill -KILL $(jobs -p) 2>/dev/null' EXIT\n");
  t.after(async () => {
    bash.stdin.end();
    await closed;
    rmSync(cwd, { recursive: true });
  });
  async function run(commands) {
    const start = shell.output.length;
    bash.stdin.write(`{\n${commands}\n} </dev/null\necho '<prompt>'\n`);
    await until(commands, () => bash.exitCode !== null || shell.output.includes('<prompt>\n', start), 5);
    assert.equal(bash.exitCode, null, `${commands}\n${shell.errors}`);
    return shell.output.slice(start, shell.output.indexOf('<prompt>', start));
  }
  return shell;
}

// Opens a tenant's page, and notes each change that its stream brings.
async function livePage(browser, url) {
  const page = await browser.newPage(), changes = new Set();
  const session = await page.context().newCDPSession(page);
  session.on('Network.eventSourceMessageReceived', ({ data }) => {
    const { table, key, op } = JSON.parse(data || '{}');
    if (table) changes.add(`${op} ${table}/${key}`);
  });
  await session.send('Network.enable');
  await page.goto(url);
  await page.locator('output', { hasText: 'open' }).waitFor();
  const shows = (...items) =>
    until(`the page shows ${items}`, async () => `${await page.locator('li').allTextContents()}` === `${items}`, 3);
  return { changes, shows };
}

// Goes from Acme's page to the portal, and adds its endpoint there.
async function addInPortal(browser, url) {
  const page = await browser.newPage();
  await page.goto(url);
  await page.getByRole('button', { name: 'Manage webhooks' }).click();
  await page.getByRole('link', { name: 'Add endpoint' }).click();
  await page.getByLabel('Endpoint URL').fill(withPorts('http://127.0.0.1:4000/acme'));
  await page.locator('input[value="task.changed"]').check();
  await page.getByRole('button', { name: 'Add endpoint' }).click();
  await page.getByText('whsec_').waitFor();
  await page.close();
}

// The distinct webhooks that customer.js has printed for a tenant, with their values.
function webhooks(output, tenant) {
  const events = [...output.matchAll(new RegExp(`^webhook /${tenant} (.*)\n`, 'gm'))].map(line => JSON.parse(line[1]));
  // Comments are read after the commit, so the event of a create may have them already.
  const summary = ({ type, data: { op, object: { title, comments = [] } } }) =>
    [`${type} ${op}: ${title}`, ...op === 'create' ? [] : comments.map(comment => comment.body)].join(' · ');
  return [...new Set(events.map(summary))].sort();
}

test('examples/saas/README.md: a tenant gets only its own webhooks, results and changes, and its reminder', HANG, async t => {
  assert.deepEqual(OTHERS, [], 'each block is run here');
  const shell = terminal(t), { run } = shell, { port, password } = new URL(server);
  const sql = statement => psql(`${server}/saas`, statement);
  const settled = () => until('all is delivered', () => sql(IDLE) === 't', 3);
  await run(LOGIN.replace('5432', port).replace('...', password) + CREATE + DEPLOY + START);
  await until('all listen', () => ['application is at', 'customers are at', 'gateway_started', 'portal_started']
    .every(words => (shell.output + shell.errors).includes(words)), 3);
  const urls = (await run(TENANTS)).match(/(?<=^open ).*/gm);
  const browser = await chromiumStart();
  t.after(() => browser.close());
  await addInPortal(browser, urls[0]);
  await run(`${ENDPOINT}\nrowbell apply --prune; rowbell plan`);
  const acme = await livePage(browser, urls[0]), globex = await livePage(browser, urls[1]);

  await run(WRITE);
  await acme.shows('Order anvils · Reminder: still open');
  await globex.shows('Order lasers (done) · Green ones');
  assert.equal(sql('select count(*) from rowbell.timers'), '0', 'one has fired, and one was cancelled');
  await settled();
  assert.deepEqual((await run(SEARCH)).match(/^\[.*/gm), SEARCH.match(/(?<=# ).*/g));

  const refuses = async (command, message) => assert.match(await run(`! ${command} 2>&1`), message);
  const asApplication = statement => `psql "postgres://saas_app:$app@/saas" -c "${statement}"`;
  await refuses('api "$globex" /done -d task_id=1', /error: 404/);
  await refuses('api "$globex" /comments -d task_id=1 -d body=x', /error: 400/);
  await refuses('api nobody /portal -X POST', /error: 401/);
  await refuses(asApplication('select webhook_portal()'), /no tenant is set/);
  await refuses('api nobody /stream-access', /error: 401/);
  await refuses(asApplication("select search_tasks('order')"), /no tenant is set/);
  await refuses(asApplication(`select rowbell.add_webhook('w', 'https://127.0.0.1:${ports[4000]}/', '{tasks.*}', 'acme',
    jsonb_build_object('include', array['title']))`), /see docs\/setup\/security\.md#tables-with-row-security/);

  // A stream keeps its order, so a page that has these last changes would also have any earlier, foreign one.
  await run(`psql "$DATABASE_URL" -c 'delete from tasks'`);
  const life = row => ['create', 'update', 'delete'].map(op => `${op} ${row}`);
  const changes = (title, comment) =>
    [`create: ${title}`, `update: ${title} · ${comment}`, `delete: ${title} · ${comment}`].map(change => `task.changed ${change}`);
  const receives = async (found, expected) => {
    await until(`${expected}`, () => expected.every(item => found().includes(item)), 3);
    assert.deepEqual(found().sort(), expected.sort());
  };
  await settled();
  await receives(() => [...acme.changes], life('tasks/1'));
  await receives(() => [...globex.changes], life('tasks/2'));
  await receives(() => webhooks(shell.output, 'acme'), changes('Order anvils', 'Reminder: still open'));
  await receives(() => webhooks(shell.output, 'globex'), [...changes('Order lasers', 'Green ones'), 'task.done update: Order lasers']);

  const [gone] = (await run(GONE)).match(/ep_[0-9a-f]+/);
  await globex.shows('Order mirrors', `Your endpoint ${gone} is disabled: repair it, and resume it in the portal`);

  await browser.close();
  const [stop, drop] = REMOVE.split('\n'), anywhere = statement => psql(`${server}/postgres`, statement);
  await run(stop);
  await until('all have left', () => anywhere("select count(*) from pg_stat_activity where datname = 'saas'") === '0');
  await run(drop);
  assert.equal(anywhere("select count(*) from pg_roles where rolname like 'saas%'"), '0');
});
