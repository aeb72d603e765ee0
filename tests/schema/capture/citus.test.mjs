// A coordinator and a worker of Citus. Debian has no package of it, so this runs only if the tests' PostgreSQL has it.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { bin, emptyServer, psql } from '../../support/world.mjs';

const hasCitus = psql(`${process.env.ROWBELL_TEST_PG}/postgres`, `select count(*) from pg_available_extensions where name = 'citus'`) === '1';
const CITUS = { timeout: 600_000, skip: !hasCitus && 'this PostgreSQL has no Citus' };

async function node() {
  const server = await emptyServer('shared_preload_libraries=citus', 'citus.shard_count=2'), admin = `${server}/postgres`;
  psql(admin, `create role app login createrole password 'app'`);
  // The nodes log in to each other without a password.
  psql(admin, `do $$ begin execute format('copy (select %L) to %L', 'host all all 127.0.0.1/32 trust', current_setting('hba_file'));
    end $$; select pg_reload_conf()`);
  return { server, admin, port: new URL(server).port };
}

test('citus: plain tables of the coordinator are captured, and the others refused or reported', CITUS, async t => {
  const [coordinator, worker] = [await node(), await node()];
  for (const [name, flags] of [['with_roles', []], ['without_roles', ['--no-roles']]]) {
    await t.test(name, () => {
      for (const { server, admin } of [worker, coordinator]) {
        psql(admin, `create database ${name} owner app`);
        psql(`${server}/${name}`, 'create extension citus');
      }
      psql(`${coordinator.server}/${name}`, `select citus_set_coordinator_host('127.0.0.1', ${coordinator.port})`);
      psql(`${coordinator.server}/${name}`, `select citus_add_node('127.0.0.1', ${worker.port})`);
      const url = `postgres://app@127.0.0.1:${coordinator.port}/${name}`, sql = statement => psql(url, statement);
      const rowbell = (status, words, env = {}) => {
        const result = spawnSync(`${bin}/cli/rowbell`, [...words, '--database-url', url], { env: { ...process.env, ...env }, encoding: 'utf8' });
        assert.equal(result.status, status, result.stderr);
        return result.stderr;
      };
      rowbell(0, ['migrate', ...flags], { PGOPTIONS: '-c citus.use_citus_managed_tables=on -c citus.enable_schema_based_sharding=on' });
      assert.equal(sql('select count(*) from pg_dist_partition'), '0');

      const tables = ['plain', 'distributed', 'reference', 'linked', 'linked_later', 'distributed_later'];
      sql(`create schema tenant; ${[...tables, 'tenant.notes'].map(table => `create table ${table} (id int primary key, other int)`).join(';')}`);
      sql(`select create_distributed_table('distributed', 'id'), create_reference_table('reference')`);
      sql(`select citus_schema_distribute('tenant')`);
      sql('alter table linked add foreign key (other) references reference');
      for (const table of ['distributed', 'reference', 'linked', 'tenant.notes']) {
        assert.match(rowbell(1, ['publish', table]), /Citus keeps the rows of .* in shards/);
      }
      const settings = ['enable_ddl_propagation', 'enable_unsafe_triggers'].map(setting => `current_setting('citus.${setting}')`);
      const keepsSettings = call => assert.match(sql(`select ${call}; select ${settings}`), /on\|off$/);
      for (const table of ['plain', 'linked_later', 'distributed_later']) keepsSettings(`rowbell.publish('${table}')`);
      sql('insert into plain values (1)');
      assert.equal(sql('select string_agg(subject, \',\') from rowbell.recorded_events()'), 'plain/1');

      sql('alter table linked_later add foreign key (other) references reference');
      sql(`set citus.enable_unsafe_triggers = on; select create_distributed_table('distributed_later', 'id')`);
      const findings = () => JSON.parse(sql(`select coalesce(json_agg(d order by subject), '[]') from rowbell.doctor() d where problem <> 'no process'`));
      assert.deepEqual(findings().map(({ severity, problem, subject }) => [severity, problem, subject]),
        [['critical', 'table is in Citus', 'distributed_later'], ['critical', 'table is in Citus', 'linked_later']]);
      rowbell(0, ['migrate']);
      for (const { remedy } of findings()) keepsSettings(remedy.replace('select ', ''));
      assert.deepEqual(findings(), []);
      sql('insert into distributed_later values (1); insert into linked_later values (1)');

      sql(`select undistribute_table('distributed_later')`);
      rowbell(0, ['publish', 'distributed_later']);
      sql('insert into distributed_later values (2)');
      assert.equal(sql(`select count(*) from rowbell.recorded_events() where subject = 'distributed_later/2'`), '1');
      rowbell(0, ['schema', 'uninstall', '--yes']);
    });
  }
});
