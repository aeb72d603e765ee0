// What an operator does with tracked types: plans, edits, renames and removals, and finding out why one is silent.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { HANG } from '../../cli/apply/project.mjs';
import { psql, until } from '../../support/world.mjs';
import { FILE as SETTLING, repository } from './repository.mjs';

const FILE = SETTLING.replace(', settle: 1s', '');
const ALERTS = `select string_agg(e.data ->> 'problem', ' ') from rowbell.events e
  join rowbell.event_types t on t.id = e.type_id where t.type = 'rowbell.tracking.problem'`;
const DONE = FILE.replace('operations: [update, delete]', `condition: '$.changed[*] == "state" && $.new.state == "done"'`);

test('deploy: a plan names the costs and all faults, and an export has what was written', HANG, async t => {
  const p = await repository(t);
  p.sql('analyze comments');
  await p.refuses(DONE.replace('columns:', 'colums:'), /^(?![^]*not a tracked type)[^]*colums/);
  await p.refuses(DONE.replace('where:', 'wher:'), /^(?![^]*not a tracked type)[^]*no key 'wher'/);
  const { out } = await p.apply(DONE.replace('files.name', 'files.name, cards.title'));
  assert.match(out, /copy of each object: about \d+ bytes for 2 rows[^]*shared join cards[^]*states in between can be missed/);
  assert.doesNotMatch(out, /shared join (files|boards)/);
  p.write((await p.exits(0, 'export')).out);
  assert.deepEqual(await p.plan(), []);
  await p.refuses(DONE.replace('body, state', 'body'), /comment.changed: the object has no field state/);
  await p.refuses(DONE.replace('  comment.created:', '  comment.made:'), /of: comment.created is no longer in the file/, '--prune');
  await p.refuses(DONE.replace(/track: .*\n.*/, 'track: no'), /of: comment.created is not a tracked type/);
  await p.refuses(DONE.replace('body,', 'bod,').replace('new.hidden', 'new.hidden > 1, settle: 2'),
    /settle must be a time[^]*no column bod[^]*where: operator does not exist/);
  p.write(DONE.replace('comments: {}', 'comments: {watch: [body]}'));
  assert.match((await p.exits(5, 'plan', '--all')).out, /derived: .*"watch": .*"hidden", "state"/);
  assert.throws(() => p.sql(`select rowbell.set_published('comments', '{"watch": ["body"]}')`), /comment.created would stop/);
  await p.apply('{name: other, types: {comment.gone: {of: comment.created, operations: delete}}}');
  await p.apply(FILE.replace('body, state', 'body').replace('comments: {}', 'comments: {watch: [body, hidden, card_id]}'));
  assert.deepEqual(await p.plan(), []);
});

test('deploy: an edit that can send deletes needs its flag, and serve runs without the edit', HANG, async t => {
  const p = await repository(t);
  await p.apply(FILE);
  assert.match((await p.exits(0, 'type', 'declare', 'all', '--from', 'comments', '--track', 'yes')).error, /all has begun/);
  const narrow = FILE.replace('not new.hidden', 'new.id = 1'), before = await p.run('export');
  for (const edited of [narrow, FILE.replace('of: comment.created', 'of: all'), FILE.replace('comments: {}', 'comments: {key: [id, card_id]}'),
    FILE.replace('{scope: tenant}', '{scope: tenant, soft_delete: deleted_at}')]) await p.refuses(edited, /add --allow-deletes/);
  for (const line of ['type declare comment.created --track true', 'type declare all --of comment.created',
    'table set boards --scope tenant,team', 'publish boards --soft-delete deleted_at']) {
    assert.match((await p.run(...line.split(' '))).error, /add --allow-deletes/, line);
  }
  const needy = narrow.replace('body, state', 'body, hidden').replace('operations: [update, delete]', 'becomes: {hidden: {not: null}}');
  assert.match((await p.apply(needy, '--skip-broken')).error, /nothing is applied/);
  assert.deepEqual(await p.run('export'), before);
  assert.equal(p.sql(ALERTS), 'kept');

  p.write(narrow.replaceAll('tenant', 'team').replace('types:', 'types:\n  card.saved: {from: cards, track: on, columns: title}'));
  const serve = spawn('rowbell', ['serve', '--apply', 'rowbell.yaml', '--listen', '127.0.0.1:0'],
    { cwd: p.folder, env: p.env });
  const closed = once(serve, 'close');
  t.after(() => serve.kill());
  let log = '';
  for (const output of [serve.stdout, serve.stderr]) output.on('data', text => { log += text; });
  await until('the new type has begun', () => serve.exitCode !== null || p.sql('select count(begun_at) from rowbell.trackers') === '3');
  serve.kill();
  await closed;
  assert.match(log, /boards: it keeps its former definition[^]*comment.created: it keeps[^]*card.saved begins when its first walk ends/);
  assert.deepEqual(await p.delivered(), []);

  await p.apply(narrow, '--allow-deletes');
  assert.deepEqual(await p.delivered(), ['comment.changed delete 2']);
  await p.exits(0, 'type', 'declare', 'all', '--of', 'comment.created', '--allow-deletes');
  await p.exits(0, 'table', 'set', 'boards', '--soft-delete', 'deleted_at', '--allow-deletes');
});

test('deploy: a rename misses nothing, and a removal deletes the copies', HANG, async t => {
  const p = await repository(t);
  await p.apply(FILE);
  for (const [key, name, ...flags] of [['3', 'note', '--prune'], ['4', 'remark']]) {
    p.sql(`insert into comments values (${key}); update comments set body = '${name}' where id = 1`);
    assert.doesNotMatch((await p.apply(FILE.replaceAll('comment.', `${name}.`), ...flags)).out, /first walk/);
    p.sql(`update comments set state = '${name}' where id = 2`);
    assert.deepEqual(await p.delivered(), [`${name}.changed update 1 body`, `${name}.changed update 2 state`, `${name}.created create ${key}`]);
  }
  await p.apply('tables: {}', '--prune');
  await until('no open transaction keeps the copies', async () => {
    await p.exits(0, 'apply', '--prune');
    return p.sql('select count(*) from rowbell.tracked_copies') === '0';
  });
});

test('deploy: a type that becomes tracked, and untracked again, misses nothing', HANG, async t => {
  const p = await repository(t);
  const file = (/** @type {boolean} */ track) => `tables: {comments: {}}
types: {saved: {webhook: true, from: comments, columns: [body], track: ${track}}}
subscriptions: {all: {kind: webhook, url: "\${RECEIVER}", allow_http: true, types: [saved]}}`;
  await p.apply(file(false));
  await p.apply(file(true), '--no-wait');
  p.sql("update comments set body = 'during the walk' where id = 1");
  await p.exits(0, 'apply');
  p.sql("update comments set body = 'tracked' where id = 2");
  assert.deepEqual(await p.delivered(), ['saved update 1', 'saved update 2 body']);
  assert.match((await p.exits(0, 'apply', '--all')).out, /^change table public.comments\n +it captures what its types and subscriptions need\n +derived: { }/);
  p.sql("update comments set body = 'still tracked' where id = 1");
  await p.apply(file(false));
  p.sql("update comments set body = 'untracked' where id = 2");
  assert.deepEqual(await p.delivered(), ['saved update 1 body', 'saved update 2']);
});

test('deploy: apply, deliver, status and doctor say why a type is silent', HANG, async t => {
  const p = await repository(t);
  const doctor = async () => (await p.run('doctor')).out;
  await p.apply(FILE, '--no-wait');
  assert.equal((await p.tracker()).state, 'first walk');
  assert.match(await doctor(), /tracking has not begun.*comment.created/);
  await p.exits(0, 'subscription', 'pause', 'tracked.comments');
  assert.match((await p.exits(0, 'apply')).error, /has not begun.*rowbell subscription resume tracked.comments/);
  await p.exits(0, 'subscription', 'resume', 'tracked.comments');

  psql(p.superuserUrl, `create role deployer login password '${p.env.PGPASSWORD}' in role rowbell_record; grant select on cards to deployer`);
  const url = Object.assign(new URL(p.url), { username: 'deployer', password: '' }).href;
  assert.match((await p.exits(0, 'type', 'declare', 'card', '--from', 'cards', '--track', 'true', '--database-url', url)).error,
    /card has not begun: start a dispatcher/);
  await p.exits(0, 'type', 'declare', 'card', '--unset', 'from');
  assert.deepEqual(await p.delivered(), []);
  assert.doesNotMatch(await doctor(), /tracking/);
  assert.equal(p.sql(ALERTS), '');

  p.sql("update comments set body = 'late' where id = 1; alter table files enable row level security, force row level security");
  assert.match((await p.exits(5, 'deliver')).out, /comment.created has stopped.*row.level security/);
  assert.match((await p.run('status')).out, /tracked.comments .* stopped .* 1 .*row.level security/);
  assert.match(await doctor(), /tracking has stopped.*comment.created/);
  p.sql('alter table files disable row level security');
  assert.deepEqual(await p.delivered(), ['comment.changed update 1 body']);

  await p.apply(SETTLING.replace('1s', '1h'));
  p.sql("update comments set body = 'resting' where id = 1");
  p.sh('rowbell-relay --once; rowbell-dispatcher --once');
  assert.equal(p.sql("select max(run_at) < now() + '45 s' from rowbell.job_states"), 't', 'a tick never gets old enough for a backlog');
  assert.doesNotMatch(await doctor(), /tracking/);
});
