// Where the stories play: a database with two relays and two dispatchers, a webhook receiver and Redis. Its logins are no superusers:
//   deploy   owns the tables, migrates them, and applies rowbell.yaml
//   app      writes rows and sets timers. It shares the group `team` with deploy
//   partner  is a stranger, who may read one column
import { execFile } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { promisify } from 'node:util';
import pg from 'pg';
import { server, world } from '../../support/world.mjs';
import { openReceiver } from '../../support/receiver.mjs';
import { Page } from './page.mjs';
import { LEGACY_PATH } from './release.mjs';

const run = promisify(execFile);
const login = `login password '${new URL(server).password}'`;
const ROLES = `create role team;
  create role deploy ${login} in role team, rowbell_app, rowbell_publish, rowbell_index, rowbell_trusted, rowbell_operator;
  create role app ${login} in role team, rowbell_app;
  create role partner ${login} in role rowbell_subscribe;
  grant create on schema public to deploy`;
const RELAY = ['rowbell-relay'], DISPATCHER = ['rowbell-dispatcher', '--allow-egress', '127.0.0.1', '--allow-customer-egress', '127.0.0.1'];

const SECRET = `whsec_${'a'.repeat(42)}A=`;

// Returns the event of a request to the legacy receiver in the usual form, or null if its headers are wrong.
function legacyEvent(headers, raw) {
  const body = JSON.parse(raw);
  if (headers['x-legacy-signature'] !== createHmac('sha256', SECRET).update(raw).digest('base64')) return null;
  if (headers['user-agent'] !== 'Legacy/1') return null;
  if (headers['x-legacy-event'] === 'rowbell.backfill.done') return body;
  if (headers['x-legacy-event'] !== body.event || body.hook !== 'legacy') return null;
  return { id: body.ref, type: body.event, data: { key: body.order, version: body.at, new: body.now } };
}

export async function openSite(t) {
  const clients = [], requests = [], folder = mkdtempSync(`${tmpdir()}/rowbell-deploys-`);
  const customer = { token: 0, rejects: false, isGone: false }; // its server takes only the present token
  const { url: hooks } = await openReceiver(t, ({ path, headers, body: raw }) => {
    if (path === '/token') return [200, {}, JSON.stringify({ access_token: `t${customer.token}`, token_type: 'Bearer', expires_in: 3600 })];
    if (path === '/customer' && headers.authorization !== `Bearer t${customer.token}`) return [401];
    if (path === '/customer' && headers['x-product'] !== 'shop') return [400];
    if (path === '/customer' && customer.isGone) return [410];
    if (path === '/customer' && customer.rejects) return [422];
    if (path === LEGACY_PATH) {
      const body = legacyEvent(headers, raw);
      if (body) requests.push({ path, body });
      return [body ? 200 : 401, {}, `POST ${path}`];
    }
    requests.push(...[JSON.parse(raw)].flat().map(body => ({ path, body })));
  });
  await run('openssl', ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-subj', '/CN=receiver',
    '-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', 'key', '-out', 'cert'], { cwd: folder });
  // It compares the secret, and quotes it in its answer.
  const shapedUrl = (await openReceiver(t, ({ path, headers, body }) => {
    requests.push({ path, body: JSON.parse(body) });
    return [headers['x-token'] === SECRET ? 200 : 401, {}, headers['x-token']];
  }, { tls: { key: readFileSync(`${folder}/key`), cert: readFileSync(`${folder}/cert`) } })).url + '/shaped';
  t.after(async () => {
    await Promise.all(clients.map(client => client.end()));
    rmSync(folder, { recursive: true });
  });
  const dispatcher = [...DISPATCHER, '--ca-file', `${folder}/cert`];
  const database = await world(t, ROLES, [RELAY, RELAY, dispatcher, dispatcher]);
  const urlOf = role => database.url.replace('//you:', `//${role}:`);
  const env = { ...database.env, DATABASE_URL: urlOf('deploy'), ROWBELL_ALLOW_EGRESS: '127.0.0.1', ROWBELL_ALLOW_CUSTOMER_EGRESS: '127.0.0.1',
    SECRET, LEGACY_URL: hooks + LEGACY_PATH };

  // A function that runs statements, and returns the rows of the last.
  async function session(url) {
    const client = new pg.Client(url);
    clients.push(client);
    await client.connect();
    return async sql => [await client.query(sql)].flat().at(-1).rows;
  }
  const [admin, deploy, partner, ...writers] =
    await Promise.all([database.superuserUrl, ...['deploy', 'partner', 'app', 'app'].map(urlOf)].map(session));
  await writers[1]("set default_transaction_isolation = 'repeatable read'");
  const page = new Page(await session(database.superuserUrl), database.env);
  t.after(() => page.stopGateway());
  await page.close();
  const [{ version }] = await admin("select current_setting('server_version_num')::int as version");
  const redisUrl = process.env.ROWBELL_TEST_REDIS, stream = `deploys.${process.pid}`;
  const redis = async (...words) => (await run('redis-cli', ['--no-auth-warning', '-u', redisUrl, ...words], { maxBuffer: 1 << 26 })).stdout;

  return {
    admin, deploy, partner, writers, requests, customer, redisUrl, stream, hooks, shapedUrl, page,
    hasMerge: version >= 150000,
    writeFile: document => writeFileSync(`${folder}/rowbell.yaml`, JSON.stringify(document)),
    shell: command => run('sh', ['-ec', command], { cwd: folder, env }),
    eraseText: text => run('sh', ['-ec', `echo '${text}' | rowbell event erase --all-scopes --text-file - --yes`], { env: database.env }),
    messages: async (suffix = '') =>
      (await redis('xrange', stream + suffix, '-', '+')).split('\n').filter(line => line.startsWith('{')).map(line => JSON.parse(line)),
    // Leaves nothing that the next story could notice.
    async clear() {
      await deploy('rollback');
      await page.close();
      await admin('select rowbell.set_type_source(t.type, null) from rowbell.object_types o join rowbell.event_types t on t.id = o.type_id');
      await admin(`with ended as (delete from rowbell.ended_types returning subscription_id) -- without waiting for the housekeeper
                   delete from rowbell.subscriptions where id in (table ended)`);
      await admin(`select rowbell.remove_subscription(name) from rowbell.subscriptions where kind <> 'sse'`);
      await admin('select rowbell.unpublish(relation) from rowbell.published_tables(); drop table if exists orders, customers, lines');
      await admin('select rowbell.cancel_timer(id) from rowbell.timers');
      await redis('del', stream, ...['a', 'b', 'c', '--all', '--none'].map(scope => `${stream}.${scope}`));
      requests.length = 0;
      customer.isGone = false;
    },
  };
}
