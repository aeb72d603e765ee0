// An index without `columns` keeps those that each table had when it entered the index.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { HANG, project } from './project.mjs';

const TABLES = `create table users (id int primary key, name text, age int); insert into users values (1, 'Ann', 30);
                create table posts (id int primary key, title text); insert into posts values (1, 'Hi')`;
const file = (tables, more = '') => `tables: {${tables}}
subscriptions: {search: {kind: index, target: postgres, types: ['*']${more}}}`;
// The fields of the document that a dispatcher would write now.
const fields = (p, table) => Object.keys(JSON.parse(p.sql(`select r.document from rowbell.subscriptions s
  cross join rowbell.index_read_rows(s, rowbell.published_named('${table}'), '{1}') r where s.name = 'search'`))).sort().join();

test('index columns: a later column stays out until it is named', HANG, async t => {
  const p = await project(t, TABLES);
  await p.apply(file('users: {}'));
  p.sql('alter table users add password_hash text, add city text');
  assert.equal(fields(p, 'users'), 'age,id,name');
  await p.exits(0, 'plan');
  assert.doesNotMatch((await p.exits(0, 'export')).out, /columns/);
  await p.apply(file('users: {}', ', language: english'));
  p.sql('select from rowbell.rebuild_index(\'search\')');
  assert.equal(fields(p, 'users'), 'age,id,name');
  await p.apply(file('users: {}', ', columns: [name, city]'));
  assert.equal(fields(p, 'users'), 'city,name');
  await p.apply(file('users: {}'));
  assert.equal(fields(p, 'users'), 'age,city,id,name,password_hash');
});

test('index columns: they last through renames, drops and later tables', { ...HANG, ...LONG }, async t => {
  const p = await project(t, TABLES);
  await p.apply(file('users: {}'));
  p.sql('alter table users add password_hash text; alter table posts add body text');
  await p.apply(file('users: {}, posts: {}'));
  p.sql('alter table posts add draft text');
  assert.deepEqual([fields(p, 'users'), fields(p, 'posts')], ['age,id,name', 'body,id,title']);

  p.sql('alter table users rename name to nick; alter table users drop age');
  assert.equal(fields(p, 'users'), 'id,nick');
  p.sql('select rowbell.set_published(\'users\', \'{}\'); alter table users rename nick to called');
  await p.apply(file('users: {name: people}, posts: {}'));
  assert.equal(fields(p, 'people'), 'called,id');

  p.sql(`drop table posts; create table posts (id int primary key, token text, title text); insert into posts values (1);
         select rowbell.publish('posts')`);
  assert.equal(fields(p, 'posts'), 'id,title');
});

test('index columns: a renamed column stays in, and one that takes its name only replaces it', { ...HANG, ...LONG }, async t => {
  for (const look of ['', 'select rowbell.published_follow()', 'select rowbell.set_published(\'users\', \'{}\')',
    'select rowbell.unpublish(\'users\'); select rowbell.publish(\'users\')']) {
    const p = await project(t, TABLES);
    await p.apply(file('users: {}'));
    const after = migration => {
      p.sql(`${migration}; ${look}`);
      return fields(p, 'users');
    };
    assert.equal(after('alter table users rename name to nick; alter table users add name text'), 'age,id,nick', look);
    if (look === '') continue;
    assert.equal(after('alter table users rename age to x; alter table users rename nick to age'), 'age,id,x', look);
    assert.equal(after('alter table users drop age'), 'id,name,x', look);
  }
});

test('index columns: a new column starts no rebuild, and a renamed or dropped one does', { ...HANG, ...LONG }, async t => {
  const p = await project(t, TABLES);
  await p.apply(file('users: {}'));
  const walks = migration => {
    p.sql(`${migration}; select rowbell.published_follow()`);
    return Number(p.sql('select count(*) from rowbell.events e where e.data ->> \'table\' = \'users\''));
  };
  const first = walks('select');
  assert.deepEqual(['add city text', 'drop city', 'rename name to nick', 'drop age'].map(change => walks(`alter table users ${change}`) - first),
    [0, 0, 1, 2]);
});
