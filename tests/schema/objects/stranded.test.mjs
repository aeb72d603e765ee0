// G5: poison leaves no page stale in silence. It gets the address where the tenant is certain, and otherwise a reset.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get } from 'node:http';
import { test } from 'node:test';
import { freePort, psql, until, world } from '../../support/world.mjs';

const SCHEMA = `create table projects (id int primary key, account text);
  create table issues (id int primary key, project_id int references projects, account text, title text, share int);
  create table comments (id serial primary key, issue_id int references issues, body text);
  create index on issues (project_id);
  create index on comments (issue_id);
  insert into projects values (1, 'a'), (2, 'b');
  insert into issues values (7, 1, 'a', 'Crash', 1), (8, 2, 'b', 'Leak', 1)`;
const TYPE = 'from: issues, columns: [title], join: [comments.body]';
const DIVIDES = ', compute: {part: 100 / new.share}';
const fileOf = (keys, tables = 'issues: {scope: account}') => `tables: {${tables}, comments: {}}\ntypes: {issue.changed: {${keys}}}`;
const BY_PARENT = [`${TYPE}, scope: projects.account`, 'projects: {scope: account}, issues: {}'];
const COMMENT = "insert into comments (issue_id, body) values (7, 'hi')";

// The pages of the tenants a and b, beside a running fleet.
async function open(t, ...file) {
  const port = await freePort();
  const database = await world(t, SCHEMA, [['rowbell-relay'], ['rowbell-dispatcher'],
    ['rowbell-gateway', '--listen', `127.0.0.1:${port}`, '--auth', 'header', '--trusted-peer', '127.0.0.1/32']]);
  database.sh(`rowbell apply --file /dev/stdin <<'END'\n${fileOf(...file)}\nEND`);
  const admin = sql => psql(database.superuserUrl, sql);
  const holds = (what, sql) => until(what, () => admin(`select ${sql}`) === 't');
  await until('the gateway serves', () => fetch(`http://127.0.0.1:${port}/readyz`).then(answer => answer.ok, () => false));
  await holds('no job is left', 'not exists (select from rowbell.jobs union all select from rowbell.trackers where begun_at is null)');
  const received = { a: '', b: '' };
  for (const scope of ['a', 'b']) {
    const request = get(`http://127.0.0.1:${port}/events`, { headers: { 'X-Rowbell-Scopes': scope } }).on('error', () => {});
    const [response] = await once(request, 'response');
    response.on('data', text => { received[scope] += text; }).on('error', () => {});
    await until('the page has a position', () => received[scope].includes('id: '));
    t.after(() => request.destroy());
  }
  const news = scope => [...received[scope].matchAll(/^event: (change|reset)\ndata: (.*)\n/gm)]
    .map(([, event, data]) => (event === 'reset' ? JSON.parse(data).reason : `${JSON.parse(data).table}/${JSON.parse(data).key}`));
  return {
    admin,
    holds,
    poisoned: count => holds(`${count} jobs are poisoned`, `count(*) = ${count} from rowbell.jobs_waiting where state = 'poisoned'`),
    // Lets the fan-out of this write fail for the last time. No job can be made for its row.
    poisonEvent: write => admin(`
      create or replace function refuse() returns trigger language plpgsql as
        'begin if (select subject in (select subject from rowbell.events where fanout_attempts > 0) from rowbell.events
                    where seq = new.event_seq) then raise ''no''; end if; return new; end';
      create or replace trigger refuse before insert on rowbell.jobs for each row execute function refuse();
      ${write}; update rowbell.events set fanout_attempts = 4 where xact = pg_current_xact_id()`),
    // Checks what each page has got since the last call. An entry for all tenants marks the end.
    async gets(expected, { waiting = 'false' } = {}) {
      await until(`a gets ${expected.a}`, () => news('a').length >= expected.a.length);
      await holds('all are told', `not exists (select from rowbell.stranded_changes where needs_reset <> ${waiting} or not needs_reset)`);
      admin(`select rowbell.queue_direct(s, rowbell.direct_events(s, 'issues.update', '{issues/end}', '{"{}"}', '{end}', '{*}', 'update'))
               from rowbell.subscriptions s where s.kind = 'sse'`);
      await until('the end', () => news('a').includes('issues/end') && news('b').includes('issues/end'));
      assert.deepEqual({ a: news('a').slice(0, -1), b: news('b').slice(0, -1) }, { b: [], ...expected });
      received.a = received.b = '';
    },
  };
}
const RESET = { a: ['stream_damaged'], b: ['stream_damaged'] };

test('stranded: a poisoned event of a row with a scope reaches only its tenant, and one of a child resets', async t => {
  const pages = await open(t, TYPE);
  pages.poisonEvent("update issues set title = 'Hang' where id = 7");
  await pages.gets({ a: ['issues/7'] });
  pages.poisonEvent(COMMENT);
  await pages.gets(RESET);
  assert.equal(pages.admin('select count(*) from rowbell.events where poisoned_at is not null'), '2');

  pages.admin("drop function refuse cascade; update comments set body = 'behind the poison'");
  await pages.gets({ a: ['issues/7'] });
});

test('stranded: a job that fails to build gives its address once', async t => {
  const pages = await open(t, TYPE + DIVIDES);
  pages.admin('update issues set share = 0 where id = 7');
  await pages.poisoned(1);
  await pages.gets({ a: ['issues/7'] });
  pages.admin(COMMENT);
  await pages.poisoned(2);
  await pages.gets({ a: ['issues/7'] });
});

test('stranded: a root with the scope of its parent gives its address although it fails to build', async t => {
  const pages = await open(t, BY_PARENT[0] + DIVIDES, BY_PARENT[1]);
  pages.admin('update issues set share = 0 where id = 7');
  await pages.poisoned(1);
  await pages.gets({ a: ['issues/7'] });
});

test('stranded: a tenant in doubt is a reset', async t => {
  const pages = await open(t, ...BY_PARENT);
  pages.admin("update rowbell.object_types set doubts_until = now() + '1 hour'; update issues set title = 'Hang' where id = 7");
  await pages.gets(RESET);
});

test('stranded: many jobs whose roots cannot be read share a reset, and later ones get the next', async t => {
  const pages = await open(t, TYPE);
  pages.admin('alter table comments drop constraint comments_issue_id_fkey; revoke select on issues from you');
  pages.admin("insert into comments (issue_id, body) select generate_series(101, 103), 'hi'");
  await pages.poisoned(3);
  await pages.gets(RESET);

  // The reset stays young, however slow this machine is.
  pages.admin(`create function young() returns trigger language plpgsql as
      'begin update rowbell.stream_log set appended_at = now() where op = ''damaged''; return null; end';
    create trigger young after insert or delete on rowbell.stranded_changes execute function young()`);
  pages.admin("insert into comments (issue_id, body) select generate_series(201, 450), 'hi'");
  await pages.poisoned(253);
  await pages.gets({ a: [] }, { waiting: 'true' });
  pages.admin("drop function young cascade; update rowbell.stream_log set appended_at = now() - interval '31 s'");
  await pages.gets(RESET);
});

test('stranded: each change of a tracked root that fails reaches its page, and a tracker that stops resets', async t => {
  const pages = await open(t, `${TYPE + DIVIDES}, track: true`);
  pages.admin('update issues set share = 0 where id = 7');
  await pages.poisoned(1);
  await pages.gets({ a: ['issues/7', 'issues/7'] });
  pages.admin(COMMENT);
  await pages.gets({ a: ['issues/7'] });
  pages.admin(`revoke select on comments from you; ${COMMENT}`);
  await pages.gets(RESET);
});
