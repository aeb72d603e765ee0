// Gitea, a code host in Go, with tracked types (G11). It has no foreign keys, commits several times in one request, and
// often touches rows. A customer is an organization, which is two tables from a comment.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { GITEA, startGitea } from './gitea.mjs';
import { besideTests, openSite } from './site.mjs';

/** @typedef {Awaited<ReturnType<typeof startGitea>>} Api */
/** @typedef {Map<string, Record<string, unknown>>} Objects Each key has the form "CUSTOMER KIND ID". */

const CUSTOMERS = ['acme', 'globex'];
const APP = 'repos/acme/app', ISSUE = `${APP}/issues/2`, COMMENT = `${APP}/issues/comments/1`;
const UPDATED = 'acme issue.updated', CLOSED = 'acme issue.closed';

/** What is done, its request, and its events. @type {[string, string, string, object | undefined, ...string[]][]} */
const STEPS = [
  ['retitle an issue that is older than Rowbell', 'PATCH', `${APP}/issues/1`, { title: 'Older' }, UPDATED],
  ['open an issue with a label and an assignee', 'POST', `${APP}/issues`,
    { title: 'Crash', body: 'At "start" ☃', labels: [1], assignees: ['ann'] }, 'acme issue.created'],
  ["open another customer's issue", 'POST', 'repos/globex/site/issues', { title: 'Leak' }, 'globex issue.created'],
  ['edit the body', 'PATCH', ISSUE, { body: 'At every start' }, UPDATED],
  ['save the same title and body', 'PATCH', ISSUE, { title: 'Crash', body: 'At every start' }],
  ['add a label', 'POST', `${ISSUE}/labels`, { labels: [2] }, UPDATED],
  ['set the same labels', 'PUT', `${ISSUE}/labels`, { labels: [2, 1] }],
  ['replace the labels', 'PUT', `${ISSUE}/labels`, { labels: [3] }, UPDATED],
  ['rename a label', 'PATCH', `${APP}/labels/3`, { name: 'very urgent' }, UPDATED],
  ['give a label another color', 'PATCH', `${APP}/labels/3`, { color: '#00ff00' }],
  ['replace the assignee', 'PATCH', ISSUE, { assignees: ['bob'] }, UPDATED],
  ['set a milestone', 'PATCH', ISSUE, { milestone: 1 }, UPDATED],
  ['set a due date', 'POST', `${ISSUE}/deadline`, { due_date: '2020-01-01T00:00:00Z' }],
  ['star the repository', 'PUT', 'user/starred/acme/app', undefined],
  ['add a comment', 'POST', `${ISSUE}/comments`, { body: 'Seen once' }, 'acme comment.created'],
  ['edit a comment', 'PATCH', COMMENT, { body: 'Still there' }, 'acme comment.updated'],
  ['save the same comment', 'PATCH', COMMENT, { body: 'Still there' }],
  ['react to a comment', 'POST', `${COMMENT}/reactions`, { content: '+1' }],
  ['close an issue', 'PATCH', ISSUE, { state: 'closed' }, CLOSED, UPDATED],
  ['delete the label of a closed issue', 'DELETE', `${APP}/labels/3`, undefined, UPDATED],
  ['reopen an issue', 'PATCH', ISSUE, { state: 'open' }, UPDATED],
  ['edit five fields, in several commits', 'PATCH', ISSUE,
    { title: 'Fixed', body: 'Gone', assignees: ['ann'], milestone: 0, state: 'closed' }, CLOSED, UPDATED],
  ['open a pull request, which is a row of issue', 'POST', `${APP}/pulls`, { title: 'Fix', base: 'main', head: 'fix' }],
  ['delete a comment', 'DELETE', COMMENT, undefined, 'acme comment.deleted'],
  ['delete an issue', 'DELETE', `${APP}/issues/1`, undefined, 'acme issue.deleted'],
  ['transfer the repository', 'POST', `${APP}/transfer`, { new_owner: 'globex' },
    'acme comment.deleted', 'acme issue.deleted', 'globex comment.created', 'globex issue.created'],
  ['retitle a transferred issue', 'PATCH', 'repos/globex/app/issues/2', { title: 'Ours' }, 'globex issue.updated'],
  ['delete the repository', 'DELETE', 'repos/globex/app', undefined, 'globex comment.deleted', 'globex issue.deleted'],
];

/** Makes what exists before Rowbell. Returns each customer's scope. @param {Api} api */
async function populate(api) {
  const scopes = {};
  for (const username of CUSTOMERS) scopes[username] = (await api('POST', 'orgs', { username })).id;
  await api('POST', 'admin/users', { username: 'bob', email: 'bob@gitea.example', password: 'only for a test' });
  await api('POST', 'orgs/globex/repos', { name: 'site' });
  await api('POST', 'orgs/acme/repos', { name: 'app', auto_init: true });
  await api('POST', `${APP}/branches`, { new_branch_name: 'fix' });
  await api('PUT', `${APP}/collaborators/bob`, { permission: 'write' });
  for (const name of ['bug', 'easy', 'urgent']) await api('POST', `${APP}/labels`, { name, color: '#ff0000' });
  await api('POST', `${APP}/milestones`, { title: '1.0' });
  await api('POST', `${APP}/issues`, { title: 'Old' });
  await api('POST', `${APP}/issues/1/comments`, { body: 'There' });
  return scopes;
}

/** Reads all issues and comments from Gitea's API, in the form of gitea.yaml. @param {Api} api @returns {Promise<Objects>} */
async function readObjects(api) {
  const objects = new Map();
  for (const { owner, full_name: path } of (await api('GET', 'repos/search')).data) {
    for (const issue of await api('GET', `repos/${path}/issues?state=all&type=issues`)) {
      objects.set(`${owner.login} issue ${issue.id}`, {
        number: issue.number,
        title: issue.title,
        body: issue.body,
        is_closed: issue.state === 'closed',
        labels: issue.labels.map(({ name }) => name),
        assignees: (issue.assignees ?? []).map(({ login }) => ({ user: { name: login } })),
        milestone: issue.milestone && { name: issue.milestone.title },
        repository: { name: issue.repository.name },
      });
      for (const { id, body, user } of await api('GET', `repos/${path}/issues/${issue.number}/comments`)) {
        objects.set(`${owner.login} comment ${id}`, { issue_id: issue.id, content: body, user: { name: user.login } });
      }
    }
  }
  return objects;
}

/** Returns each customer's events for the difference of two readings, by type. @param {Objects} before @param {Objects} after */
function differences(before, after) {
  const events = Object.fromEntries(CUSTOMERS.map(customer => [customer, []]));
  for (const name of [...new Set([...before.keys(), ...after.keys()])].sort()) {
    const [customer, kind, key] = name.split(' '), old = before.get(name), object = after.get(name);
    if (isDeepStrictEqual(old, object)) continue;
    const data = { key, op: object ? 'create' : 'delete', object: object ?? old };
    if (old && object) {
      data.op = 'update';
      data.changed = Object.keys(object).filter(member => !isDeepStrictEqual(old[member], object[member])).sort();
      data.previous = Object.fromEntries(data.changed.map(member => [member, old[member]]));
      if (object.is_closed && !old.is_closed) events[customer].push({ type: 'issue.closed', ...data });
    }
    events[customer].push({ type: `${kind}.${data.op}d`, ...data });
  }
  return events;
}

test('Gitea: a request makes one event for each object that it changes', { skip: !GITEA && 'needs micromamba' }, async t => {
  const site = await openSite(t), api = await startGitea(site);
  await site.expectProposal({ issue: 'repo_id?', repository: 'owner_id?' });
  await site.addRowbell(besideTests('gitea.yaml'), ['issue.*', 'comment.*'], await populate(api));
  await site.expectWebhooks({});

  for (const [name, method, path, body, ...types] of STEPS) {
    await t.test(name, async () => {
      const before = await readObjects(api);
      await api(method, path, body);
      const expected = differences(before, await readObjects(api));
      await site.expectWebhooks(expected);
      assert.deepEqual(CUSTOMERS.flatMap(customer => expected[customer].map(({ type }) => `${customer} ${type}`)), types);
    });
  }
});
