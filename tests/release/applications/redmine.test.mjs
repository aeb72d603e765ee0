// Debian's Redmine, an issue tracker on Rails. It has no foreign keys, and its notes are polymorphic.
// A customer is a project, and an issue takes the project's identifier as its scope.
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { until } from '../../support/world.mjs';
import { besideTests, openSite } from './site.mjs';

const FILE = besideTests('redmine.yaml');
const EARLIER_MIGRATION = '20150113213955';

// Makes an instance. Returns the command that runs Ruby in it. The package looks for instances only in
// /var/lib/redmine, so the command sees the test's folder there.
function configure({ env, folder }) {
  for (const name of ['config', 'log', 'tmp']) mkdirSync(`${folder}/default/${name}`, { recursive: true });
  writeFileSync(`${folder}/default/config/database.yml`, 'production: {adapter: postgresql}\n');
  Object.assign(env, { RAILS_ENV: 'production', REDMINE_INSTANCE: 'default', SECRET_KEY_BASE: 'test', SCHEMA: '/dev/null',
    TZ: 'UTC' });
  const script = 'mount --bind "$0" /var/lib/redmine && cd /usr/share/redmine && exec /usr/bin/ruby "$@"';
  return ['unshare', '--mount', 'sh', '-c', script, folder];
}

const changed = (key, op, subject, texts) =>
  ({ type: 'issue.changed', key, op, object: { subject, journals: texts.map(notes => ({ notes })) } });

test('Redmine: each project gets its own issues, with their notes', async t => {
  const site = await openSite(t), ruby = configure(site);
  await site.run(...ruby, 'bin/rake', 'db:migrate', `VERSION=${EARLIER_MIGRATION}`);
  await site.expectProposal({ issues: 'project_id?' });
  await site.addRowbell(FILE, ['issue.*'], { acme: 'acme', globex: 'globex' });

  // The later migrations add columns to projects, and drop published tables.
  assert.match(await site.run(...ruby, 'bin/rake', 'db:migrate'), /DropOpenIdAuthenticationTables: migrated/);
  await site.run('rowbell', 'apply', '--file', FILE);
  await site.expectWebhooks({});

  const api = site.openApi(...ruby, besideTests('redmine_api.rb'));
  const addProject = async name => (await api('POST', 'projects', { project: { name, identifier: name } })).project.id;
  const acme = await addProject('acme'), globex = await addProject('globex');

  await t.test('a new issue is one event, in the scope of its project', async () => {
    await api('POST', 'issues', { issue: { project_id: globex, subject: 'Leak' } });
    await api('POST', 'issues', { issue: { project_id: acme, subject: 'Crash' } });
    await site.expectWebhooks({ globex: [changed('1', 'create', 'Leak', [])], acme: [changed('2', 'create', 'Crash', [])] });
  });
  await t.test('an edit with a note is one event', async () => {
    await api('PUT', 'issues/2', { issue: { subject: 'Crash at start', notes: 'Seen once' } });
    await site.expectWebhooks({ acme: [changed('2', 'update', 'Crash at start', ['Seen once'])] });
  });
  await t.test('an edited note is an update of its issue', async () => {
    await api('PUT', 'journals/1', { journal: { notes: 'Seen twice' } });
    await site.expectWebhooks({ acme: [changed('2', 'update', 'Crash at start', ['Seen twice'])] });
  });
  await t.test('one change makes an event of each type that it matches', async () => {
    await api('PUT', 'issues/2', { issue: { done_ratio: 100, notes: 'Fixed' } });
    await site.expectWebhooks({ acme: [
      changed('2', 'update', 'Crash at start', ['Seen twice', 'Fixed']),
      { type: 'issue.done', key: '2', op: 'update', object: { subject: 'Crash at start' } },
    ] });
  });
  await t.test("a computed object equals that of Redmine's API", async () => {
    await site.run('rowbell', 'subscription', 'add', 'worker', 'api', '--type', 'api.issue', '--scope', 'acme');
    await api('PUT', 'issues/2', { issue: { status_id: 5, estimated_hours: 1.5, notes: 'Closed' } });
    let object = '';
    await until('the worker has its job', () => {
      object = site.sql("select data -> 'object' from rowbell.worker_fetch('api')");
      return object;
    });
    site.sql("select rowbell.remove_subscription('api')");
    await site.expectWebhooks({ acme: [changed('2', 'update', 'Crash at start', ['Seen twice', 'Fixed', 'Closed'])] });
    const { issue } = await api('GET', 'issues/2?include=journals'), { project } = await api('GET', `projects/${acme}`);
    for (const unstored of ['total_estimated_hours', 'spent_hours', 'total_spent_hours']) delete issue[unstored];
    assert.deepEqual([issue.status.name, issue.journals.length], ['Closed', 3]);
    assert.deepEqual(JSON.parse(object), { ...issue, project_identifier: project.identifier });
  });
  await t.test('an issue that moves leaves one customer, who sees nothing of its new state', async () => {
    await api('PUT', 'issues/1', { issue: { project_id: acme, subject: 'Leak at Acme', notes: 'Moved' } });
    await site.expectWebhooks({ globex: [changed('1', 'delete', 'Leak', [])], acme: [changed('1', 'create', 'Leak at Acme', ['Moved'])] });
  });
  await t.test('an issue is deleted with its notes', async () => {
    await api('DELETE', 'issues/1');
    await site.expectWebhooks({ acme: [changed('1', 'delete', 'Leak at Acme', ['Moved'])] });
  });
  await t.test('the issues of a deleted project still reach its customer', async () => {
    await api('DELETE', 'projects/acme');
    await site.expectWebhooks({ acme: [changed('2', 'delete', 'Crash at start', ['Seen twice', 'Fixed', 'Closed'])] });
  });
});
