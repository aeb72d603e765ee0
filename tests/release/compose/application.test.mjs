// Runs the files and commands of docs/setup/docker.md, beside an application that has its own database.
import assert from 'node:assert/strict';
import { exec } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { after, before, test } from 'node:test';
import { promisify } from 'node:util';
import { until } from '../../system/reconcile/clock.mjs';

const HANG_MS = 120_000;
const read = path => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');
const blocks = language => [...read('docs/setup/docker.md').matchAll(/^```(\w+)\n(.*?)^```/gms)]
  .filter(match => match[1] === language).map(match => match[2].replace('docker compose', 'docker-compose'));

// The application prints its webhooks. dev/compose makes this network's gateway the address of the host.
const APPLICATION = String.raw`
services:
  db:
    image: postgres:15
    user: "999"
    environment: {POSTGRES_PASSWORD_FILE: /etc/hostname}
  app:
    image: rowbell
    stop_signal: SIGKILL
    command:
      - perl
      - -MIO::Socket::INET
      - -e
      - |
        my $$server = IO::Socket::INET->new(Listen => 5, LocalPort => 3000);
        $$/ = "\r\n\r\n";
        while (my $$client = $$server->accept) {
          <$$client> =~ /content-length: (\d+)/i and read $$client, my $$body, $$1;
          warn "$$body\n";
          print $$client "HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n";
        }
networks:
  default:
    ipam: {config: [{subnet: 172.29.209.0/24}]}
`;

const project = `${process.env.ROWBELL_COMPOSE_PROJECT}-shop`, url = `http://127.0.0.1:${process.env.ROWBELL_PORT}`;
const folder = mkdtempSync(`${tmpdir()}/rowbell-shop-`);
const sh = async line =>
  (await promisify(exec)(line, { cwd: folder, env: { ...process.env, COMPOSE_PROJECT_NAME: project } })).stdout.trim();
const compose = words => sh(`docker-compose -f compose.yaml -f compose.rowbell.yaml ${words}`);
const sql = text => compose(`exec -T db psql -qXAt postgres://shop:secret@db/shop -c "${text}"`);
const logged = (service, text) =>
  until(`${service} logs ${text}`, HANG_MS, async () => (await compose(`logs ${service}`)).includes(text));
const remove = async () => {
  await sh(`docker rm -f ${project}`).catch(() => {});
  await compose('down --volumes');
};

before(async () => {
  const [service, declared, dev] = blocks('yaml');
  assert.ok(read('packaging/docker/compose.rowbell.yaml').endsWith(service));
  const files = { 'compose.yaml': APPLICATION, 'compose.rowbell.yaml': service, 'rowbell.yaml': declared, 'compose.dev.yaml': dev,
    '.env': `${blocks('ini')[0]}ROWBELL_ENVIRONMENT=production\n`, 'Dockerfile': blocks('dockerfile')[0] };
  for (const [name, text] of Object.entries(files)) writeFileSync(`${folder}/${name}`, text.replaceAll('\n', '\r\n'));
  await remove(); // what a killed run has left
});
after(async () => {
  await remove();
  rmSync(folder, { recursive: true });
});

test('serve waits for the tables of an application, and sends webhooks to its container', async () => {
  await sh(blocks('sh')[0]);
  await until('PostgreSQL listens', HANG_MS, () => compose('exec -T db pg_isready -h db').catch(() => false));
  await compose(`exec -T db psql -c "create user shop password 'secret'" -c "create database shop owner shop"`);
  await logged('rowbell', 'orders');
  await sql('create table orders (id int primary key, tenant text)');
  await until('serve is ready', HANG_MS, () => fetch(`${url}/readyz`).then(answer => answer.ok, () => false));
  assert.equal(`http://${await compose('port rowbell 8080')}`, url);
  await compose('exec -T rowbell rowbell environment set production');
  await sql(`insert into orders values (1, 'acme')`);
  await logged('app', 'orders/1');
});

test('dev has its page, inbox and portal, and reaches the host', async t => {
  await sh(blocks('sh')[1]);
  await logged('rowbell', 'Rowbell is ready');
  assert.match((await fetch(url)).headers.get('content-type'), /html/);
  assert.match(await compose(`exec -T app curl -si --max-time 60 http://rowbell:8080/events`), /^HTTP\S+ 4/);
  const headers = { authorization: `Bearer ${(await sql(blocks('sql')[0])).split('#token=')[1]}` };
  assert.equal((await (await fetch(`${url}/portal/api/v1/session`, { headers })).json()).customer, 'acme');

  let requests = 0;
  const [address] = (await compose('exec -T rowbell getent -s files ahostsv4 host.docker.internal')).split(' ');
  const host = createServer((_, response) => response.end(String(++requests))).listen(0, address);
  t.after(() => host.close().closeAllConnections());
  await once(host, 'listening');
  await compose(`exec -T rowbell rowbell subscription add webhook host http://host.docker.internal:${host.address().port}/ \
    --allow-http --type 'orders.*'`);
  await sql(`insert into orders values (2, 'acme')`);
  for (const service of ['rowbell', 'app']) await logged(service, 'orders/2');
  await until('the host gets its webhook', HANG_MS, () => requests > 0);
  await compose('exec -T rowbell rowbell subscription remove host');
});

test('the Dockerfile of the manual runs without a volume, and drains as the first process', async () => {
  await compose('stop rowbell');
  await sh(`docker build -t ${project} .`);
  const flags = `--network ${project}_default -e DATABASE_URL=postgres://shop:secret@db/shop -e ROWBELL_ALLOW_EGRESS=172.29.209.0/24`;
  await assert.rejects(sh(`docker run --rm ${flags} rowbell rowbell serve`), /marked as/);
  await sh(`docker run -d --read-only --name ${project} ${flags} -e ROWBELL_ENVIRONMENT=production ${project}`);
  await sql(`insert into orders values (3, 'acme')`);
  await logged('app', 'orders/3');
  await sh(`docker stop -t 60 ${project}`);
  assert.equal(await sh(`docker wait ${project}`), '0');
});
