// A call of psql gives what a new session would give, although its session stays.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { psql, until, world } from './world.mjs';

test('psql: a call keeps the session, and nothing that the call before it has done there', async t => {
  const { superuserUrl } = await world(t, 'create table notes (id int)'), sql = text => psql(superuserUrl, text);
  const STATE = `select pg_backend_pid(), current_user, current_setting('work_mem'), to_regclass('pg_temp.drafts'), count(*),
    (select count(*) from pg_locks where pid = pg_backend_pid() and locktype = 'advisory') from notes`;
  const clean = sql(STATE);
  for (const text of ["set role you; set work_mem = '9MB'; create temp table drafts (); select pg_advisory_lock(1)",
    'begin; insert into notes values (1)']) {
    sql(text);
    assert.equal(sql(STATE), clean, text);
  }
  assert.throws(() => sql('begin; insert into notes values (1); select 1 / 0'), /ERROR: +division by zero/);
  assert.equal(sql(STATE), clean);
  assert.equal(sql("select 'a\\b''c\né :x `y`'"), "a\\b'c\né :x `y`");
});

test('psql: it opens a new session for new defaults, after a kill, and for statistics', async t => {
  const { sql, sh } = await world(t, 'create table notes (id int)');
  sh(`psql -c "alter database $PGDATABASE set work_mem = '9MB'"`);
  assert.equal(sql('show work_mem'), '9MB');
  sh(`psql -c 'select pg_terminate_backend(${sql('select pg_backend_pid()')}, 60000)'`);
  sql('insert into notes values (1)');
  assert.equal(sql("select n_tup_ins from pg_stat_xact_user_tables where relname = 'notes'"), '0');
  await until('the insert is counted', () => sql("select n_tup_ins from pg_stat_user_tables where relname = 'notes'") === '1');
  assert.equal(sql('select xact_rollback from pg_stat_database where datname = current_database()'), '0');
});
