// Hypertables. This runs only if the tests' PostgreSQL has TimescaleDB, as on Debian unstable.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { bin, emptyServer, psql } from '../../support/world.mjs';

const isThere = psql(`${process.env.ROWBELL_TEST_PG}/postgres`, `select count(*) from pg_available_extensions where name = 'timescaledb'`) === '1';
const TIMESCALE = { timeout: 600_000, skip: !isThere && 'this PostgreSQL has no TimescaleDB' };

test('timescale: a hypertable stays captured while it gets chunks', TIMESCALE, async t => {
  const server = await emptyServer('shared_preload_libraries=timescaledb', 'timescaledb.telemetry_level=off', 'timescaledb.max_background_workers=0');
  for (const follows of [false, true]) {
    await t.test(follows ? 'with follow_ddl' : 'without follow_ddl', () => {
      const url = `${server}/test_${follows}`, sql = statement => psql(url, statement);
      const rowbell = (status, words, input) => {
        const result = spawnSync(`${bin}/cli/rowbell`, [...words, '--database-url', url], { input, encoding: 'utf8' });
        assert.equal(result.status, status, result.stdout + result.stderr);
        return result.stdout + result.stderr;
      };
      const apply = tables => rowbell(0, ['apply', '--file', '-'], JSON.stringify({ name: 'test', tables }));
      const hypertable = (name, more = '') => sql(`create table ${name} (id int, at int, tenant text, v int, primary key (id, at));
        select create_hypertable('${name}', 'at', chunk_time_interval => 10${more})`);
      const eventsOf = statements => sql(`begin; select from rowbell.clear_events(); ${statements};
        select string_agg(type || ' ' || subject, ', ') from rowbell.recorded_events(); commit`);
      psql(`${server}/postgres`, `create database test_${follows}`);
      sql('create extension timescaledb');
      rowbell(0, ['migrate']);
      if (follows) sql('select rowbell.follow_ddl()');

      hypertable('a');
      hypertable('b');
      sql(`insert into b values (1, 1, 'acme')`);
      const tables = { a: { scope: 'tenant', include: ['v'] }, b: { scope: 'tenant' } };
      assert.doesNotMatch(apply(tables), /hypertable/);
      for (const name of ['a', 'b']) {
        assert.equal(eventsOf(`insert into ${name} values (2, 20, 'acme'), (3, 30, 'acme')`), `${name}.create ${name}/2/20, ${name}.create ${name}/3/30`);
        assert.equal(eventsOf(`update ${name} set v = 1 where id = 2`), `${name}.update ${name}/2/20`);
        assert.equal(eventsOf(`delete from ${name} where id = 3`), `${name}.delete ${name}/3/30`);
      }
      assert.equal(sql(`select string_agg(problem || ': ' || detail, ', ') from rowbell.doctor() where subject ~ '\\m[ab]$|chunk'`), '');
      assert.equal(eventsOf(`select from rowbell.set_published('b', '{}')`), '');
      assert.equal(eventsOf(`insert into b values (4, 40, 'acme'); select from rowbell.published_follow()`), 'b.create b/4/40');
      assert.equal(eventsOf(`select from drop_chunks('b', older_than => 25); select from rowbell.published_follow()`), 'b.delete b');
      assert.match(eventsOf('truncate b'), /^b\.\w+ b$/);
      rowbell(0, ['table', 'unpublish', 'a']);

      hypertable('elsewhere', `, associated_schema_name => 'chunks'`);
      assert.match(rowbell(1, ['publish', 'elsewhere']), /keeps its chunks in schema chunks/);

      if (sql('show timescaledb.license') === 'timescale') { // the Apache edition has no columnstore
        hypertable('compressed');
        sql('alter table compressed set (timescaledb.compress)');
        assert.match(rowbell(2, ['plan', '--file', '-'], '{"tables": {"compressed": {}}}'), /columnstore.*capture: collection/);
        rowbell(0, ['publish', 'compressed', '--capture', 'collection']);
      }
      // TimescaleDB ends a session whose catalog names another version, so our function pretends instead.
      const asOld = statement => sql(`begin; do $do$ begin
        execute replace(pg_get_functiondef('rowbell.hypertable_of'::regproc), 'e.extversion', '''2.26.3'''); end $do$;
        ${statement}; rollback`);
      assert.equal(asOld(`select subject from rowbell.doctor() where problem = 'hypertable is not safe'`), 'public.b');
      assert.throws(() => asOld(`select rowbell.publish('a')`), /TimescaleDB 2.26.3 hands wrong rows/);
    });
  }
});
