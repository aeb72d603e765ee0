// Tables of a file that lack the auxiliary triggers, as an upgrade from release 0.2 leaves them.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { psql, server } from '../../support/world.mjs';
import { HANG, project } from './project.mjs';

test('auxiliary triggers: plan stays empty, and apply creates those that its login may', HANG, async t => {
  const p = await project(t, `
    create table orders (id int primary key, status text);
    create table logs (id int primary key) partition by range (id);
    create table logs_1 partition of logs default;
    create table shared (id int primary key) partition by range (id);
    create table shared_1 partition of shared default`);
  await p.apply('tables: {orders: {include: [status]}, logs: {}, shared: {}}');
  psql(`${server}/postgres`, 'create role partition_owner');
  psql(p.superuserUrl, `alter table shared_1 owner to partition_owner;
    do $$ declare g record; begin
      for g in select * from pg_trigger where tgname ~ '^~rowbell_(begin|moves)' and tgparentid = 0 loop
        execute format('drop trigger %I on %s', g.tgname, g.tgrelid::regclass);
      end loop;
    end $$`);
  const incomplete = () => p.sql(`select string_agg(subject, ' ' order by subject) from rowbell.doctor()
                                   where problem = 'some statements are captured in part'`);
  const events = p.sql('select count(*) from rowbell.events');
  const { out, error } = await p.exits(0, 'plan', '--json');
  assert.equal(out, '[]\n');
  assert.deepEqual(error.match(/\S+(?= lacks auxiliary triggers)/g), ['public.logs', 'public.orders']);
  assert.equal(incomplete(), 'public.logs public.orders public.shared');

  assert.match((await p.exits(0, 'apply')).error, /public.orders lacked auxiliary triggers/);
  assert.equal(incomplete(), 'public.shared');
  assert.equal(p.sql('select count(*) from rowbell.events'), events);
  assert.equal((await p.exits(0, 'apply')).error, '');
});
