// The main path of a tracked type: from the file to its receiver.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HANG } from '../../cli/apply/project.mjs';
import { FILE, repository } from './repository.mjs';

test('deploy: apply takes the first walk, and deliver waits for the differences', HANG, async t => {
  const p = await repository(t);
  const { out, error } = await p.apply(FILE);
  assert.match(out, /it begins when its first walk ends/);
  assert.match(error, /tracking of comment.created, comment.changed has begun/);
  assert.deepEqual(await p.plan(), []);
  p.sql(`update comments set body = body; insert into files values (1, 1, 'a.png');
         insert into comments (id, hidden) values (3, false), (4, true)`);
  assert.deepEqual(await p.delivered(), ['comment.changed update 1 files', 'comment.created create 3']);
});
