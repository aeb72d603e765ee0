// The files and commands of the README and the guides in docker-compose.yml, with two of each process. Only ports and the
// addresses of webhooks are replaced. The tests are steps of one story: each needs those before it.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { after } from 'node:test';
import { Webhook } from 'standardwebhooks';
import { blocks } from '../../support/pages.mjs';
import { until } from '../../system/reconcile/clock.mjs';
import { changeOf } from '../../system/reconcile/report.mjs';
import { Subscriber } from '../../system/reconcile/subscribers.mjs';
import { openReceiver } from '../../support/receiver.mjs';
import { Stack, story } from './stack.mjs';

const HANG_MS = 120_000;
const LIVE = 'docs/start/live-pages.md';
const SECRET = `whsec_${randomBytes(32).toString('base64')}`;
const [REPLICAS, UP, LIST, REQUEUE] = blocks('README.md', 'sh').find((block) => block.includes('docker compose up')).split('\n');

// In place of Rails: the tables of the guide, and its route, for which the cookie `user` signs in a member of project 1.
const RAILS = String.raw`#!/bin/sh
[ "$1" = server ] || exec psql "$DATABASE_URL" -v ON_ERROR_STOP=1 -c "
  create table issues (id int primary key, project_id int, title text);
  create table comments (id serial primary key, issue_id int references issues, body text); create index on comments (issue_id);
  insert into issues select id, 1, 'Crash' from generate_series(1, 20) as id; insert into issues values (99, 2, 'Leak')"
exec perl -MIO::Socket::INET -e '
  $SIG{TERM} = sub { exit };
  my $server = IO::Socket::INET->new(Listen => 16, LocalPort => 3000);
  $/ = "\r\n\r\n";
  while (my $client = $server->accept) {
    my ($status, $body) = <$client> =~ m{^GET /stream-access .*^cookie: user=1}msi ? (200, q({"scopes": [1], "subject": 1})) : (401, "");
    print $client "HTTP/1.1 $status X\r\nContent-Type: application/json\r\nContent-Length: ", length $body, "\r\nConnection: close\r\n\r\n$body";
  }'
`;

const folder = mkdtempSync(`${tmpdir()}/rowbell-guides-`);
const stack = new Stack(process.env.ROWBELL_COMPOSE_PROJECT, folder);
stack.environment.ROWBELL_POSTGRES_IMAGE = process.env.ROWBELL_TEST_POSTGRES_18; // compose.test.mjs has the default
const proxyUrl = `http://127.0.0.1:${process.env.ROWBELL_PORT}`;
const step = story();
const webhooks = [];
let receiver, hook, page;

const write = (name, content) => writeFileSync(`${folder}/${name}`, content, { mode: 0o644 });
const arrives = async (type, subject) => {
    const find = () => webhooks.find((webhook) => webhook.type === type && webhook.subject === subject);
    await until(`${type} of ${subject} arrives`, HANG_MS, find);
    return find().data;
};
const apply = (flags = '') =>
    stack.sh(`docker compose run --rm --no-deps -e BILLING_SECRET -e PARTNER_SECRET apply rowbell apply --file /etc/rowbell/rowbell.yaml ${flags}`);
const webhookFor = (types, more = '') =>
    `subscriptions:\n  crm: {kind: webhook, url: 'https://crm.example/hook', secret: '\${PARTNER_SECRET}', types: [${types}]${more}}\n`;
const granted = () => stack.psql(`select string_agg(relname, ' ' order by relname) from pg_class
    where relkind = 'r' and relnamespace = 'public'::regnamespace and has_table_privilege('dispatcher_login', oid, 'select')`);

// Replaces the tables and the file of the last guide with those of the next.
async function follow(tables, file) {
    write('rowbell.yaml', 'tables: {}\n');
    await apply('--prune');
    await stack.application('drop table if exists projects, issues, comments, labels, orders, lines, posts, audit_log cascade');
    await apply('--prune');
    await stack.application(tables);
    write('rowbell.yaml', file.replace(/^( +)url: https:.*$/m, `$1url: ${hook}\n$1allow_http: true`)
        .replace(`'https://crm.example/hook'`, `'${hook}', allow_http: true`));
    const said = await apply();
    assert.doesNotMatch(said, /poisoned|not trusted|until this is fixed/);
    return said;
}

after(async () => {
    page?.close();
    receiver?.close();
    if (step.failed) process.stderr.write(await stack.compose('logs', '--no-color', '--tail', '30').catch(String));
    if (process.env.ROWBELL_TEST_KEEP) return;
    await stack.remove();
    rmSync(folder, { recursive: true });
});

step('live pages: the first start has no tables, and the file is applied after the migration', async () => {
    mkdirSync(`${folder}/tracker`);
    write('tracker/rails', RAILS);
    chmodSync(`${folder}/tracker/rails`, 0o755);
    write('tracker/Dockerfile', 'FROM postgres:15\nCOPY rails /tracker/bin/rails\nWORKDIR /tracker\nSTOPSIGNAL SIGTERM\n');
    await stack.docker('build', '--tag', 'tracker', `${folder}/tracker`);
    const [file, override] = blocks(LIVE, 'yaml');
    copyFileSync(new URL('../../../docker-compose.yml', import.meta.url), `${folder}/docker-compose.yml`);
    write('docker-compose.override.yml', override.replace(':3000:', '::'));
    write('rowbell.yaml', file);
    await stack.remove(); // what --keep has left

    // The endpoint is on this machine, whose address in the dispatchers' network is known when that is made.
    await stack.compose('up', '--no-start', '--no-build', 'dispatcher');
    const host = await stack.hostAddress();
    receiver = await openReceiver(null, ({ headers, body }) => void webhooks.push(new Webhook(SECRET).verify(body, headers)), { host });
    hook = `${receiver.url}/hook`;
    Object.assign(stack.environment, { ROWBELL_ALLOW_EGRESS: `${host}/32`, BILLING_SECRET: SECRET, PARTNER_SECRET: SECRET });

    const said = await stack.sh(blocks(LIVE, 'sh').at(-1));
    assert.match(said, /wider access: grants select on public.comments to rowbell_dispatcher/);
    assert.doesNotMatch(said, /poisoned|not trusted/);
    for (const service of ['relay', 'dispatcher', 'gateway']) await stack.ready(service, 2);
    await stack.ready('proxy', 1);
});

const comment = (issue) => stack.application(`insert into comments (issue_id, body) values (${issue}, 'Seen twice')`);
const changes = () => [...page.channel.deliveries.values()].map(({ change }) => change).sort();

step('a comment reaches a client through the proxy, and only with its cookie', async () => {
    assert.equal((await fetch(`${proxyUrl}/events`, { method: 'HEAD' })).status, 401);
    page = new Subscriber('page', proxyUrl, { cookie: 'user=1' });
    await page.ready();
    await comment(99);
    await comment(1);
    await until('the page learns of it', HANG_MS, () => changes().length > 0);
    assert.deepEqual(changes(), [changeOf('issues', '1', 'update')]);
});

step('its gateway is killed, and it misses nothing', async () => {
    const gateways = await stack.containers('gateway');
    const streams = await Promise.all(gateways.map((gateway) => stack.metric(gateway, 'rowbell_stream_subscribers')));
    assert.deepEqual([...streams].sort(), [0, 1]);
    const { Id } = gateways[streams.indexOf(1)], { opened } = page, issues = Array.from({ length: 20 }, (_, index) => index + 1);
    // While it is paused, these changes certainly do not reach the page.
    await stack.docker('pause', Id);
    for (const issue of issues.slice(1, 10)) await comment(issue);
    await stack.docker('kill', Id);
    for (const issue of issues.slice(10)) await comment(issue);
    await until('the page has all', HANG_MS, () => changes().length >= issues.length);
    assert.deepEqual(changes(), issues.map((issue) => changeOf('issues', String(issue), 'update')).sort());
    assert.ok(page.opened > opened);
    assert.deepEqual([page.channel.resets, page.problems], [[], []]);
    page.close();
    await stack.docker('start', Id);
});

const ORDERS = `create table orders (id int primary key, tenant text default 'acme', status text, total numeric default 42.5,
        state int default 0, public_id text default 'x');
    create table lines (id serial primary key, order_id int references orders, sku text, position int); create index on lines (order_id);
    insert into orders (id) values (7), (8); insert into lines (order_id, sku) values (7, 'anvil')`;

step("the README's order reaches its webhook", async () => {
    await follow(ORDERS, blocks('README.md', 'yaml').find((block) => block.includes('billing')));
    await stack.application("update orders set status = 'paid' where id = 7");
    assert.deepEqual((await arrives('order.paid', 'orders/7')).object, { total: 42.5, lines: [{ sku: 'anvil' }] });
});

step("a poisoned event is requeued by the README's commands", async () => {
    await stack.psql(`create function public.refuse() returns trigger language plpgsql as $$ begin
          if (select key = '8' from rowbell.events where seq = new.event_seq) then raise check_violation; end if;
          return new;
        end $$;
        create trigger refuse before insert on rowbell.jobs for each row execute function public.refuse()`);
    await stack.application("update orders set status = 'paid' where id = 8");
    await until('it is poisoned', HANG_MS, async () => /orders\/8/.test(await stack.sh(LIST)));
    await stack.psql('drop function public.refuse cascade');
    assert.ok(!webhooks.some(({ subject }) => subject === 'orders/8'));
    await stack.sh(REQUEUE);
    await arrives('order.paid', 'orders/8');
});

step('a computed type', async () => {
    await follow(ORDERS.replaceAll('(7', '(17'), blocks('docs/reference/objects.md', 'yaml')[0] + webhookFor('order.paid'));
    await stack.application('update orders set state = 1 where id = 17');
    assert.deepEqual((await arrives('order.paid', 'orders/17')).object,
        { total: 42.5, id: 'ord_x', state: 'paid', previous_total: 42.5, lines: [{ sku: 'anvil' }] });
    assert.equal(await granted(), 'orders');
});

step('a tracked type', async () => {
    const guide = 'docs/events/tracking.md';
    await follow(blocks(guide, 'sql')[0], blocks(guide, 'yaml')[0].split('subscriptions:')[0] + webhookFor('issue.updated'));
    await stack.application("update issues set title = 'Crash at start' where id = 7");
    assert.deepEqual((await arrives('issue.updated', 'issues/7')).previous, { title: 'Crash' });
    assert.equal(await granted(), 'issues labels projects');
});

const POSTS = `create table posts (id int primary key, tenant text, title text); create table audit_log (id int primary key);
    insert into posts values (1, 'acme', 'quick fox')`;
const isFound = (word) => until(`${word} is found`, HANG_MS, async () =>
    await stack.application(`select count(*) from rowbell.search_documents('${word}', 'acme', 10)`) === '1');

step('an index, which the application searches once it owns it', async () => {
    const [file] = blocks('docs/setup/apply.md', 'yaml');
    await follow(POSTS, file);
    await until('the row is indexed', HANG_MS, async () =>
        await stack.psql("set role apply_login; select count(*) from rowbell.search_documents('fox', 'acme', 10)") === '1');
    write('rowbell.yaml', 'tables: {posts: {scope: tenant}}\n'
        + 'subscriptions: {search: {kind: index, target: postgres, types: posts.*, columns: [title], owner: app_login}}\n');
    await apply('--prune');
    await isFound('fox');
    assert.equal(await granted(), 'posts');
});

const isTrusted = async () => await stack.psql("select pg_has_role('app_login', 'rowbell_trusted', 'member')") === 't';
async function startWith(value) {
    write('.env', value ? `ROWBELL_TRUST_APP=${value}\n` : '');
    await stack.sh('docker compose up --no-deps setup; docker compose up --no-deps roles');
    for (const service of ['setup', 'roles']) assert.equal((await stack.containers(service))[0].State.ExitCode, 0, service);
}
const told = async () => [await apply(), await stack.sh('docker compose run --rm --no-deps operator rowbell doctor || [ $? = 5 ]')]
    .map((said) => said.replace(/\s+/g, ' '));

step('an existing installation trusts its application only by the variable, which apply and doctor print', async () => {
    await stack.psql('revoke rowbell_trusted from app_login; comment on role app_login is null'); // as 0.6.0 has left it
    await startWith('');
    assert.equal(await isTrusted(), false);
    for (const said of await told()) assert.match(said, /ROWBELL_TRUST_APP=true/);
    await startWith('true');
    await stack.application("insert into posts values (2, 'acme', 'slow hare')");
    await isFound('hare');
});

step('no start restores a trust that was taken back', async () => {
    const again = blocks('packaging/compose.md', 'sh').find((block) => block.includes('rowbell_trusted')).trim();
    await stack.psql('revoke rowbell_trusted from app_login');
    await startWith('true');
    assert.equal(await isTrusted(), false);
    for (const said of await told()) assert.ok(said.includes(again), said);
    await stack.sh(again);
    assert.equal(await isTrusted(), true);
    for (const value of ['false', 'true', '']) {
        await startWith(value);
        assert.equal(await isTrusted(), false, value);
    }
    await stack.sh(again);
});

step('a backfill, and the README starts the same replicas', async () => {
    await follow(POSTS, `tables: {posts: {scope: tenant}}\n${webhookFor('posts.*', ', backfill: true')}`);
    assert.equal((await arrives('rowbell.backfill.read', 'posts/1')).key, '1');
    await stack.sh(`${REPLICAS}\n${UP}`);
    for (const service of ['relay', 'dispatcher', 'gateway']) await stack.ready(service, 2);
    assert.equal(await isTrusted(), true);
    assert.deepEqual(await stack.cli('job', 'list', '--state', 'poisoned'), []);
});
