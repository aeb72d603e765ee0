// A tracked type follows the rows and columns that its expressions read, and says so where it cannot.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { project } from '../../cli/apply/project.mjs';
import { openTables } from '../objects/warm_shop.mjs';
import { declare } from './forum.mjs';

const TABLES = `create table teams (id int primary key, name text);
  create table users (id int primary key, team_id int references teams, name text, seen int, deleted_at timestamptz);
  create table issues (id int primary key, tenant text, author_id int references users, assignee_id int references users, name text);
  create table notes (id int primary key, issue_id int references issues, user_id int references users, body text, gone bool);
  create index on users (team_id); create index on issues (author_id); create index on issues (assignee_id);
  create index on notes (issue_id); create index on notes (user_id);
  insert into teams values (1, 'red'); insert into users values (1, 1, 'ann'), (2, 1, 'bob');
  insert into issues values (1, 'a', 1, 2), (2, 'a', 1, 1)`;
const PUBLISHED = `${TABLES}; reset role; grant create on schema public to typer; select rowbell.trust_role('typer');
  select rowbell.publish_table('issues', '{"scope": "tenant"}'), rowbell.publish_table('teams', '{}'),
    rowbell.publish_table('users', '{"include": ["team_id", "name"], "soft_delete": "deleted_at"}'),
    rowbell.publish_table('notes', '{"include": ["issue_id"], "soft_delete": "gone"}')`;
const ASSIGNEE = 'select name from users where id = new.assignee_id';

/** @param {object} compute @param {object} [keys] */
const saved = (compute, keys) => declare('issue.saved', { from: 'issues', track: true, columns: [], compute, ...keys });

test('a link is derived only where the text proves it', async t => {
  const shop = await openTables(t, PUBLISHED);
  for (const [text, links] of [
    [ASSIGNEE, 'users(assignee_id)'],
    ['select u.name from public.users as u where (seen > 1 or true) and new."assignee_id" = u.id limit 1', 'users(assignee_id)'],
    [`(${ASSIGNEE}) || (select name from users where id = new.author_id)`, 'users(assignee_id) users(author_id)'],
    ['select t.name from users u left outer join teams t on t.id = u.team_id where u.id = new.author_id', 'users(author_id) teams(team_id)'],
    ['select count(*) from notes n, users u where u.id = user_id and issue_id = new.id', 'notes(id) users(user_id)'],
    ['select max((select name from users where id = n.user_id)) from notes n where issue_id = new.id', 'notes(id) users(user_id)'],
    ['select max(body) from (select body from notes where issue_id = new.id order by id limit 3) s', 'notes(id)'],
  ]) {
    await shop.sql(saved({ x: text }));
    assert.deepEqual(await shop.sql(`select string_agg(format('%s(%s)', n.name, n.ours[1]), ' ' order by n.id) as links
      from rowbell.object_types o, rowbell.join_nodes(o.settings) n`), [{ links }], text);
  }
  for (const rest of [
    'users where id = new.author_id or seen = 1', 'users where id = new.author_id and true or true', 'users where id >= new.author_id',
    'users where id = new.author_id + 1', 'users where not id = new.author_id', 'users where id = new.id',
    'users where case when true and id = new.author_id and true then true else true end',
    'users where seen between 1 and id = new.author_id', 'users where id = new.author_id and seen = 1. or true',
    'users u (seen, team_id, name, id) where id = new.author_id', 'users a, users b where a.id = new.author_id',
    'users u left join teams t on u.id = new.author_id and t.id = u.team_id',
    'teams t right join users u on u.id = new.author_id and t.id = u.team_id',
    'users u where exists (select where u.id = new.author_id) is not null',
    'users where id = new.author_id union select count(*) from users',
    'users, (select 1 as author_id) as new where id = new.author_id',
    'notes n where issue_id = new.id and exists (select from (select 2 as user_id) n, users where id = n.user_id)',
  ]) {
    await assert.rejects(shop.sql(saved({ x: `select count(*) from ${rest}` })), /compute x: a change of table \w+ .*no event/, rest);
  }
  await assert.rejects(shop.sql(saved({ a: ASSIGNEE, x: 'select count(*) from users where id > new.id' })), /compute x: .* x=users.id/);
});

test('an expression reads the columns that it names, or a whole row', async t => {
  const shop = await openTables(t, PUBLISHED);
  for (const [text, columns] of [
    [ASSIGNEE, ['id', 'name']], ['select count(*) * max(seen) from users where id = new.id and new.name > \'\'', ['id', 'seen']],
    ['select t.name from users u join teams t on t.id = u.team_id', ['team_id']],
    ['select to_jsonb(s) from (select * from (select seen from users) a) s', ['seen']],
    ...['to_jsonb(users) from users', 'to_jsonb(u.*) from users u', 'u.to_jsonb from users u', 'to_jsonb(s) from (select * from users) s',
      'to_jsonb(s) from (table users) s', 'c from users u (a, b, c)', 'to_jsonb(j) from (users cross join teams) j',
      '1 from users natural join teams', 'U&"n\\0061me" from users'].map(rest => [`select ${rest}`, null]),
  ]) {
    assert.deepEqual(await shop.sql(`select c.columns from rowbell.compute_columns(rowbell.compute_parse($$${text}$$, 'public')) c
      where c.relation = 'users'::regclass`), [{ columns }], String(text));
  }
});

test('apply derives what the expressions need, and refuses the join of another member', async t => {
  const p = await project(t, TABLES);
  const file = `tables: {issues: {scope: tenant}, users: {}, notes: {}}
types:
  issue.saved:
    from: issues
    track: {where: "exists (select from notes where issue_id = new.id)"}
    columns: []
    join: [author=users(author_id).id]
    compute: {assignee: "${ASSIGNEE}"}
`;
  const { apply } = p;
  const findings = () => p.sql("select string_agg(detail, ' ') from (select * from rowbell.doctor_tracking() union all select * from rowbell.doctor_problems()) f");
  assert.doesNotMatch((await apply(file.replace('users: {}', 'users: {watch: [name]}'))).error, /no event/);
  assert.equal(p.sql("select string_agg(name || include::text, ' ' order by name) from rowbell.published"), 'notes{issue_id} users{name}');
  assert.equal(findings(), '');

  await apply(file);
  p.sql(`update rowbell.object_types   -- as 0.6.0 has stored it
    set settings = settings #- '{joined,3}'`);
  assert.match(findings(), /compute assignee: .* until you run rowbell apply/);
  assert.match((await apply(file)).out, /a link is derived/);
  assert.equal(findings(), '');

  await p.refuses(file.replace('new.assignee_id', 'new.assignee_id + 0'), /compute assignee: .* assignee=users.id/);
  await apply(file.replace('new.assignee_id', 'new.assignee_id + 0').replace('join: [', 'join: [assignee=users(assignee_id).id, '));
  assert.equal(findings(), '');
});

/** @param {import('node:test').TestContext} t */
async function openIssues(t) {
  const shop = await openTables(t, PUBLISHED);
  await shop.sql(saved({ assignee: ASSIGNEE, notes: 'select count(*) from notes where issue_id = new.id',
    team: 'select t.name from users u join teams t on t.id = u.team_id where u.id = new.assignee_id and new.id = 1' },
  { join: ['author=users(author_id).id'] }));
  await shop.addWebhook('a', 'issue.saved', 'a');
  shop.start('relay');
  shop.start('dispatcher');
  await shop.gets({});
  return {
    ...shop,
    /** Commits a write, and returns the new value of each changed member. @param {string} write */
    async changes(write) {
      await shop.sql(write);
      const lines = (await shop.settled()).flatMap(({ path, data }) => (path === 'a'
        ? data.changed.map((/** @type {string} */ member) => `${data.key} ${member} ${data.object[member]}`) : [`${path} ${data.op}`]));
      assert.deepEqual(await shop.poisoned(), []);
      return lines.sort();
    },
  };
}

test('changes of the rows that expressions read are sent', async t => {
  const { changes } = await openIssues(t);
  assert.deepEqual(await changes("update users set name = 'rob' where id = 2"), ['1 assignee rob']);
  assert.deepEqual(await changes("update teams set name = 'blue'"), ['1 team blue']);
  assert.deepEqual(await changes('insert into notes values (1, 1)'), ['1 notes 1']);
  assert.deepEqual(await changes('update notes set issue_id = 2'), ['1 notes 0', '2 notes 1']);
});

test('soft-deleted rows are followed, and no other subscriber learns of them', async t => {
  const { changes, sql } = await openIssues(t);
  await sql(`select rowbell.add_webhook('rows', replace(settings ->> 'url', '/a', '/rows'), '{users.*}', options => '{"allow_http": true}',
    all_scopes => true)
    from rowbell.subscriptions where name = 'a'`);
  assert.deepEqual(await changes('update users set deleted_at = now() where id = 2'), ['rows delete']);
  assert.deepEqual(await changes("update users set name = 'anonymous' where id = 2"), ['1 assignee anonymous']);
  assert.deepEqual(await sql(`select from rowbell.event_values v join rowbell.events e on e.seq = v.event_seq
    where e.subject = 'users/2' and v.new::text ~ 'anonymous'`), []);
  await sql("select rowbell.replay('rows', now() - interval '1 hour')");
  assert.deepEqual(await changes('insert into notes values (1, 1, 1, null, true)'), ['1 notes 1']);
  assert.deepEqual(await changes('update notes set issue_id = 2'), ['1 notes 0', '2 notes 1']);
  assert.deepEqual(await changes('update notes set issue_id = 1, gone = false'), ['1 notes 1', '2 notes 0']);
  assert.deepEqual(await changes('update notes set issue_id = 2, gone = true'), ['1 notes 0', '2 notes 1']);
  assert.deepEqual(await changes('alter table notes rename gone to is_gone; delete from notes'), ['2 notes 0']);

  const newEvents = async write => {
    const [{ last }] = await sql('select max(seq) as last from rowbell.events');
    const changed = await changes(write);
    return [changed, (await sql(`select from rowbell.events where seq > ${last} and subject like 'notes/%'`)).length];
  };
  assert.deepEqual(await newEvents('insert into notes select n, 1 + n / 2500, 1, null, true from generate_series(1, 2500) n'),
    [['1 notes 2499', '2 notes 1'], 3]);
  assert.deepEqual(await newEvents('delete from notes'), [['1 notes 0', '2 notes 0'], 3]);

  await sql(saved({ id: 'new.id' }));
  assert.deepEqual(await sql("select from pg_proc where proname ~ '^capture_[0-9]' and prosrc ~ 'capture_deleted_rows'"), []);
});
