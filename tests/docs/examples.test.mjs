// Runs every sh, sql and yaml block of the guides, page by page and in order. A new page is included by itself.
// Some pages alone: ROWBELL_TEST_PAGES='webhooks.md oauth.md' ./dev/test tests/docs/examples.test.mjs
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename } from 'node:path';
import { test } from 'node:test';
import { needs, testEachLogin } from './logins.mjs';
import { steps } from '../support/declarations.mjs';
import { GUIDES } from '../support/pages.mjs';
import { psql, root, serverFor, world } from '../support/world.mjs';

const isChosen = page => process.env.ROWBELL_TEST_PAGES?.split(' ').some(name => `/${page}`.endsWith(`/${name}`)) ?? true;

// Pages, and blocks, that need more than a database: the test that covers each.
const OTHER_PAGES = {
  'start.md': 'tests/docs/tutorial.test.mjs',
  'init.md': 'tests/cli/apply/init.test.mjs',
  'frameworks.md': 'tests/release/frameworks',
  'customer-webhooks.md': 'tests/release/frameworks/paths.test.mjs',
  'jobs.md': 'tests/release/frameworks/paths.test.mjs',
  'live-pages.md': 'tests/release/frameworks/paths.test.mjs',
  'examples/saas/README.md': 'tests/system/examples',
  'kubernetes.md': 'tests/release/kubernetes',
  'docker.md': 'tests/release/compose/application.test.mjs',
  'backfill.md': 'tests/docs/backfill.test.mjs',
  'erasing.md': 'tests/schema/erasure',
  'batches.md': 'tests/dispatcher/webhook/batches',
  'timers.md': 'tests/docs/timers.test.mjs',
  'tracking.md': 'tests/docs/tracking.test.mjs',
  'brokers.md': 'tests/docs/brokers.test.mjs',
  'row-values.md': 'tests/docs/values.test.mjs',
  'several-databases.md': 'tests/docs/scaling.test.mjs',
  'moving.md': 'tests/cli/import',
  'moving-tenants.md': 'tests/schema/tenants',
  'indexing.md': 'tests/docs/commands.test.mjs',
  'search-engines.md': 'tests/docs/commands.test.mjs',
  'receipts.md': 'tests/docs/commands.test.mjs',
  'workers.md': 'tests/schema/workers/guide.test.mjs',
  'python.md': 'tests/python',
  'django.md': 'tests/python',
  'go.md': 'tests/go/package.test.mjs',
  'serializer.md': 'tests/python/serializer.test.mjs',
  'portal.md': 'tests/portal/guide.test.mjs',
  'rotation.md': 'tests/docs/rotation.test.mjs',
  'runbook.md': 'tests/schema/status/night',
};
const OTHER_BLOCKS = {
  'rowbell-relay & ': 'tests/docs/commands.test.mjs',
  'pg_restore ': 'tests/docs/operating.test.mjs',
  'rowbell serve': 'tests/cli/run',
  'trust_role': 'tests/release/hosted',
  'tar -xf rowbell-': 'tests/release/archive',
  'systemctl ': 'tests/release/package/installed',
  'docker compose ': 'tests/release/compose',
};

const serveUntil = text => `exec 3< <(exec env $& --listen 127.0.0.1:0 2>&1); grep -q ${text} <&3; kill $!`;
// Placeholders, servers, a doctor without processes, and deliveries to an endpoint that does not exist.
const REPLACEMENTS = [
  [/event show ID/, 'event show 1'],
  [/JWT_SECRET=\.\.\./, `JWT_SECRET=${'0123456789abcdef'.repeat(4)}`],
  [/^.*rowbell-gateway .*/gm, serveUntil('gateway_started')],
  [/^rowbell console.*/gm, serveUntil('http://')],
  [/^rowbell doctor/m, '$& || [ $? = 5 ]'],
  [/^rowbell deliver/m, '{ $& || [ $? = 5 ]; } 2>&1 | grep partner'],
  [/rowbell subscription test partner( --type \S+)?/, '{ $& || true; } 2>&1 | grep "no such name"'],
];

const APPLICATION = `
  create table posts (id int primary key, tenant text, title text);
  create table suppliers (id int primary key, state text);
  select rowbell.publish('posts', scope => 'tenant');
  alter table rowbell.events alter seq restart with 1;
  insert into posts select i, 'tenant-1', 'title' from generate_series(1, 42) i`;

// What a page says that its examples assume.
const ORDERS = `psql -c 'create table orders (id int primary key, status text)'; rowbell publish orders --include id,status`;
const ASSUMED = {
  'copies.md': `psql -c "select rowbell.unpublish('posts')"`,
  'event-types.md': `${ORDERS}; rowbell subscription set partner --type 'orders.*'`,
  'fleet.md': `echo 'tables: {posts: {scope: tenant}}' >rowbell.yaml`,
  'net.md': `psql -c 'create table orders (id int primary key, status text, total numeric)'`,
  'objects.md': `psql -c 'create table projects (id int primary key, account text);
    create table issues (id int primary key, project_id int references projects, title text)'`,
  'rows.md': `psql -c 'create table docs (id int primary key, tenant text, team text)'`,
  'schema-changes.md': `psql -c 'create table invoices (id int primary key, status text, total numeric)'`,
  'templates.md': `psql -c 'create table orders (id int primary key, buyer text, status text, total numeric)'`,
  'webhooks.md': `psql -c 'create table orders (id int primary key, status text)'`,
};

// What a page says that its rowbell.yaml already has.
const DECLARED = {
};

test('docs: each test that covers other examples exists', () => {
  for (const other of Object.values({ ...OTHER_PAGES, ...OTHER_BLOCKS })) assert.ok(existsSync(root + other), other);
});

const serversWithRoles = new Set();
async function createRoles(login) {
  const { reader, superuser } = await serverFor(login);
  if (serversWithRoles.has(reader)) return;
  serversWithRoles.add(reader);
  for (const role of ['app', 'app_owner', 'alice', 'gateway_login']) psql(`${login.roles ? reader : superuser}/postgres`, `create role ${role}`);
}

for (const page of [...GUIDES, 'docs/reference/job-errors.md'].filter(guide => !OTHER_PAGES[guide] && !OTHER_PAGES[basename(guide)])) {
  const examples = steps(page, ...[DECLARED[basename(page)] ?? []].flat())
    .filter(({ printed }) => !Object.keys(OTHER_BLOCKS).some(words => printed.includes(words)));
  if (examples.length === 0 || !isChosen(page)) continue;

  testEachLogin(`${page}: every example runs`, async (t, login) => {
    await createRoles(login);
    const { sh, url, superuserUrl } = await world(t, APPLICATION, [], login);
    if (!examples.some(({ input }) => /add webhook partner|^ {2}partner:/m.test(input))) {
      sh(`rowbell subscription add webhook partner https://partner.example/ --type 'posts.*'`);
    }
    sh('rowbell-relay --once');
    const folder = mkdtempSync(`${tmpdir()}/rowbell-docs-`);
    t.after(() => rmSync(folder, { recursive: true }));
    writeFileSync(`${folder}/exported`, ''); // a reader stays in one shell, so variables last until the end of the page
    sh(`cd ${folder}\n${ASSUMED[basename(page)] ?? ''}`);
    const failures = [];
    for (const { language, printed, input: written } of examples.filter(example => login.roles || !needs(example.printed))) {
      const input = language === 'yaml' ? written : REPLACEMENTS.reduce((script, pair) => script.replace(...pair), written);
      const database = needs(printed) === 'a superuser' ? superuserUrl : url;
      try {
        if (language === 'sql') execFileSync('psql', ['-qX', '-v', 'ON_ERROR_STOP=1', database], { input, stdio: 'pipe' });
        else sh(`cd ${folder}; . ./exported; trap 'export -p >exported' EXIT; DATABASE_URL=${database}\n${input}`);
      } catch (error) {
        failures.push(`${printed}${error.stdout}${error.stderr}`);
      }
    }
    assert.ok(failures.length === 0, failures.join('\n'));
  });
}
