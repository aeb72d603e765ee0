// `backfill` in a rowbell.yaml acts only when the subscription is added.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HANG, project } from './project.mjs';

test('apply: a backfill begins with its subscription, and is no drift', HANG, async t => {
  const p = await project(t);
  const file = (/** @type {string} */ old, /** @type {string} */ more) => `tables: {posts: {}}
subscriptions:
  old: {kind: worker, types: ['posts.*']${old}}\n${more}`;
  const added = `  hook: {kind: webhook, url: 'https://a.example/x', types: ['posts.*'], backfill: true}
  work: {kind: worker, types: ['posts.*'], backfill: true}
  none: {kind: worker, types: ['posts.*'], backfill: false}\n`;
  const running = `select string_agg(name, ' ' order by name) from rowbell.backfills join rowbell.subscriptions on id = subscription_id`;
  await p.apply(file('', ''));
  p.write(file(', backfill: true', added));
  assert.equal((await p.exits(5, 'plan')).out.match(/backfill: it gets all existing rows/g)?.length, 2);
  await p.exits(0, 'apply');
  assert.equal(p.sql(running), 'hook work');
  p.sql(`select rowbell.cancel_backfill('hook'), rowbell.cancel_backfill('work')`);
  assert.deepEqual(await p.plan(), []);
  await p.apply(file(', backfill: true', added.replace('a.example/x', 'a.example/y')));
  assert.equal(p.sql(running), '');
  assert.doesNotMatch((await p.exits(0, 'export')).out, /backfill/);
});
