// Several `rowbell serve` on one database.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { test } from 'node:test';
import pg from 'pg';
import { application, HANG, open, STREAM, tokenOf, until } from './world.mjs';

const APPLY = '--apply rowbell.yaml --no-roles';

test('fleet: replicas apply together, prune nothing, and leave a newer schema alone', HANG, async t => {
  const app = await application(t);
  const replicas = await Promise.all([1, 2, 3, 4].map(() => app.serve('', APPLY)));
  assert.equal(replicas.filter(({ log }) => /installed Rowbell/.test(log)).length, 1);
  for (const { log } of replicas) assert.doesNotMatch(log, /rowbell publish TABLE/);
  assert.equal(replicas.filter(({ log }) => /nothing to change/.test(log)).length, 3);
  await Promise.all(replicas.map(replica => replica.stop()));

  writeFileSync(`${app.folder}/rowbell.yaml`, `tables: {posts: {scope: title}}
subscriptions: {mail: {kind: webhook, url: '${app.receiver.url}/mail', allow_http: true, types: [posts.*]}}\n`);
  app.sql(`update rowbell.migrations set checksum = reverse(checksum) where version is null;
           insert into rowbell.migrations (name, version, compatible_from, checksum)
           select '9999_later', 9999, max(version), 'x' from rowbell.migrations`);
  const schema = () => app.sql(`select md5(string_agg(xmin::text, ',' order by oid)), (select md5(string_agg(m::text, ',' order by name))
                                from rowbell.migrations m) from pg_proc where pronamespace = 'rowbell'::regnamespace`);
  const before = schema(), older = await app.serve('', APPLY);
  assert.match(older.log, /newer version 9999.*mail/s);
  assert.equal(schema(), before);
  app.sql(`insert into posts values (1, 'acme')`);
  await app.receiver.gets('/mail', 'posts/1');
  assert.equal(app.sql(`select jobs_held from rowbell.subscription_health where name = 'partner'`), '1');
  await older.stop();
  app.run('rowbell migrate', 4, /use a newer rowbell/);
  app.run('rowbell migrate --allow-newer --json', 0, /"version": ?9999/);
  app.sql('update rowbell.migrations set compatible_from = 9999 where version = 9999');
  app.run(`rowbell serve ${APPLY}`, 4, /upgrade rowbell/);
});

test('fleet: two that are killed and redeployed in turn lose nothing of 1,000 customers', HANG, async t => {
  const app = await application(t);
  app.install();
  app.sql(`select rowbell.add_webhook('c' || i, '${app.receiver.url}/c' || i, '{posts.*}', 'c' || i, '{"allow_http": true}')
           from generate_series(0, 999) i`);
  const deploy = () => app.serve(`PORT=0 ${STREAM}`, APPLY);
  const replicas = await Promise.all([deploy(), deploy()]);
  const scopeOf = id => `c${id % 5 === 0 ? 0 : Math.floor(id * 4 / 5) % 1000}`;

  // A page of the busiest customer, which moves on to the other replica.
  const page = { keys: [], resets: 0, position: '', open: true };
  t.after(() => { page.open = false; });
  const following = (async () => {
    for (let turn = 0; page.open; turn++) {
      try {
        let rest = '';
        const headers = { authorization: `Bearer ${tokenOf('c0')}`, 'last-event-id': page.position };
        for await (const bytes of await open(`${replicas[turn % 2].url}/events`, { headers })) {
          const frames = (rest + bytes).split('\n\n');
          rest = frames.pop();
          for (const frame of frames) {
            page.position = /^id: (.*)/m.exec(frame)?.[1] ?? page.position;
            page.resets += /^event: reset/m.test(frame);
            page.keys.push(...[...frame.matchAll(/"key": ?"(\d+)"/g)].map(match => Number(match[1])));
          }
        }
      } catch { /* that replica is down */ }
    }
  })();
  await until('the stream', () => page.position);

  const writer = new pg.Client(app.url).on('error', () => {});
  await writer.connect();
  let written = 0, writes = true;
  const writing = (async () => {
    for (; writes; written += 5) {
      const ids = [1, 2, 3, 4, 5].map(step => written + step);
      await writer.query('insert into posts select id, title from unnest($1::int[], $2::text[]) p (id, title), pg_sleep(0.04)', [ids, ids.map(scopeOf)]);
    }
    await writer.end();
  })();

  // The whole container, only its first process, one child, and a deploy.
  const ends = [({ pid, pids }) => [pid, ...Object.values(pids)].map(one => [one, 'SIGSTOP']).concat([...Object.values(pids), pid].map(one => [one, 'SIGKILL'])),
    ({ pid }) => [[pid, 'SIGKILL']], ({ pids }) => [[pids.dispatcher, 'SIGKILL']], ({ pid }) => [[pid, 'SIGTERM']]];
  for (const [turn, end] of [...ends, ends[3], ends[0]].entries()) {
    const goal = app.receiver.requests.length + 400, replica = replicas[turn % 2];
    await until('deliveries', () => app.receiver.requests.length >= goal);
    for (const [pid, signal] of end(replica)) process.kill(pid, signal);
    await replica.ended;
    replicas[turn % 2] = await deploy();
  }
  writes = false;
  await writing;

  const ids = Array.from({ length: written }, (_, i) => i + 1), own = ids.filter(id => scopeOf(id) === 'c0');
  const delivered = () => new Set(app.receiver.requests.map(({ path, subject }) => `${path} ${subject}`));
  await until('every delivery', () => delivered().size >= 2 * written && page.keys.length >= own.length);
  assert.deepEqual(delivered(), new Set(ids.flatMap(id => [`/partner posts/${id}`, `/${scopeOf(id)} posts/${id}`])));
  assert.deepEqual([page.keys.sort((a, b) => a - b), page.resets], [own, 0]);
  t.diagnostic(`${written} rows, ${app.receiver.requests.length - 2 * written} duplicates`);
  page.open = false;
  await Promise.all([...replicas.map(replica => replica.stop()), following]);
});
