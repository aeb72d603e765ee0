// The options of row values in a rowbell.yaml.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HANG, project, summary } from './project.mjs';

test('apply: row values, context and formats', HANG, async t => {
  const p = await project(t);
  const file = (/** @type {string} */ columns) => `tables: {posts: {include: [${columns}], context: true}}
subscriptions:
  hook: {kind: webhook, url: 'https://a.example/x', types: ['posts.*'], include: [${columns}], format: hasura, context: true}
  work: {kind: worker, types: ['posts.*'], include: id, numbers: strings}\n`;
  await p.apply(file('id'));
  assert.deepEqual(await p.plan(), []);
  p.write(file('id, title'));
  assert.deepEqual(summary(await p.plan()), ['change table public.posts', 'change subscription hook']);
  await p.exits(0, 'apply');
  assert.equal(p.sql(`select settings -> 'include', settings ->> 'format' from rowbell.subscriptions where name = 'hook'`), '["id", "title"]|hasura');
  p.sh(`psql -qc "insert into posts values (1, 'a')"; rowbell-relay --once`);
  assert.equal(p.sql(`select data -> 'new' from rowbell.worker_fetch('work')`), '{"id": "1"}');
  p.write((await p.exits(0, 'export')).out);
  assert.deepEqual(await p.plan(), []);
});
