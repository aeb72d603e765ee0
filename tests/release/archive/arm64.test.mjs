// Under qemu-user without binfmt, a program cannot start another. So the test starts each process itself.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { identity, payOrder } from './example.mjs';
import { build, glibcRoot, PLACE, put, worldWith } from './systems.mjs';

const fs = glibcRoot(build('aarch64'));

test('arm64: the archive delivers the webhook of the README over https', { timeout: 600_000 }, async t => {
  const world = worldWith(t, program => `qemu-aarch64 -L '${fs}' '${fs}${PLACE}/bin/${program}'`);
  world.run('rowbell migrate --no-roles; rowbell-gateway --auth none --check; rowbell-portal --version');
  const arrival = await payOrder(t, world, fs);
  world.start('rowbell-relay');
  put(`${fs}/ca.pem`, identity.cert);
  const dispatcher = world.start(`rowbell-dispatcher --ca-file '${fs}/ca.pem'`);
  await arrival(dispatcher);
  dispatcher.kill('SIGTERM');
  assert.equal(await dispatcher.ended, 0);
  assert.equal(world.sql("select string_agg(distinct class, ' ') from rowbell.attempts"), 'delivered');
});
