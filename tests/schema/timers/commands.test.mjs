// The commands for timers and schedules, `schedules` in a rowbell.yaml, and dumps.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { world } from '../../support/world.mjs';
import { summary } from '../../cli/apply/project.mjs';
import { YEARLY, yearlyRun } from '../../support/calendar.mjs';
import { LONG } from '../../support/long.mjs';
import { HANG, shop } from './shop.mjs';

test('timer: list, show, run and cancel, as an operator', HANG, async t => {
  const { app, session, env, urlOf, exits, subjects } = await shop(t);
  const set = `select rowbell.record_at($1, 'due', $2, '{"n": 1}', $3, $4)`;
  const [a, b] = [await app.one(set, ['3002-01-01Z', 'a', null, 'k']), await app.one(set, ['3001-01-01Z', 'b\x1b[2J', 'acme', 'k'])];
  const c = await (await session('blog')).one(set, ['3003-01-01Z', 'c', null, 'k']);
  env.DATABASE_URL = urlOf('alice');
  const json = async (/** @type {string[]} */ ...words) => JSON.parse((await exits(0, ...words, '--json')).out);
  const listed = async (/** @type {string[]} */ ...flags) => (await json('timer', 'list', ...flags)).map((/** @type {{id: string}} */ row) => row.id);
  assert.deepEqual(await listed(), [b, a, c]);
  assert.deepEqual(await listed('--scope', 'acme'), [b]);
  assert.deepEqual(await listed('--owner', 'blog', '--key', 'k', '--type', 'x.*,due'), [c]);
  assert.deepEqual(await listed('--since', '3002-01-01T00:00Z', '--limit', '1'), [a]);
  for (const flags of [['--failing'], ['--type', 'x'], ['--key', 'x'], ['--scope', '*']]) assert.deepEqual(await listed(...flags), []);
  assert.ok(!(await exits(0, 'timer', 'list')).out.includes('\x1b'));

  assert.deepEqual((await json('timer', 'show', a.toUpperCase())).data, { n: 1 });
  assert.match((await exits(2, 'timer', 'cancel', 'k')).error, /several roles have a timer 'k'/);
  assert.match((await exits(2, 'schedule', 'remove', a)).error, /fires only once/);
  assert.match((await exits(1, 'timer', 'cancel', a, '--scope', 'acme')).error, /there is no timer or schedule/);
  assert.deepEqual(await json('timer', 'cancel', 'k', '--scope', 'acme'), { timer: b, state: 'cancelled' });
  const { event } = await json('timer', 'run', 'k', '--owner', 'blog');
  assert.equal((await json('event', 'show', event)).subject, 'c');
  assert.match((await exits(1, 'timer', 'run', c)).error, /it may have fired/);
  assert.deepEqual([await listed(), await subjects()], [[a], ['c']]);
  assert.match((await exits(1, 'schedule', 'add', 'n', '@daily', '--type', 'due')).error, /permission denied/);
});

test('schedule add: prints three times, and explains wrong input', { ...HANG, ...LONG }, async t => {
  const { exits } = await shop(t);
  const add = ['schedule', 'add', 'n', YEARLY, '--type', 'due'];
  // No government changes this zone, which is nine hours ahead of UTC.
  const { next } = JSON.parse((await exits(0, ...add, '--zone', 'Etc/GMT-9', '--json')).out);
  assert.deepEqual(next.map((/** @type {{at: string}} */ row) => Date.parse(row.at)), [1, 2, 3].map(i => yearlyRun(i) - 9 * 3_600_000));
  assert.match((await exits(2, ...add.slice(0, 4))).error, /--type is missing/);
  assert.match((await exits(2, ...add, '--zone', 'CET')).error, /there is no time zone 'CET'.*Europe\/Berlin/);
  assert.match((await exits(2, ...add, '--data', '{a: 1}')).error, /--data: .*json/);
  assert.match((await exits(2, ...add, '--catch-up', '0')).error, /--catch-up/);
  assert.match((await exits(2, 'schedule', 'add', 'n', '0 0 30 2 *', '--type', 'due')).error, /would never fire/);
  assert.match((await exits(0, 'schedule', 'list')).out, new RegExp(`^n +${YEARLY.replace('*', '\\*')} +Etc/GMT-9 `, 'm'));
});

test('apply: schedules are added, changed, exported and pruned', { ...HANG, ...LONG }, async t => {
  const p = await shop(t);
  const file = (/** @type {string} */ keys) => `types: {report.due: }\nschedules:\n  nightly: {type: report.due, ${keys}}\n`;
  const stored = () => p.admin(`select id, planned_at, owner, scope, data::text, file from rowbell.timers where owner <> 'blog'`);
  await (await p.session('blog'))(`select rowbell.add_schedule('nightly', '@daily', 'due', scope => 'tenant')`);
  p.env.TEAM = 'sales';
  const keys = `cron: '30  2 * * *', zone: Europe/Berlin, catch-up: 3,
    data: {a: 1.50, b: '1', c: [true, null, no, 007, {d: '$\${x}'}], e: '\${TEAM}', f: 123456789012345678901234567890, g: {}}`;
  p.write(file(keys));
  const steps = await p.plan();
  assert.deepEqual(summary(steps), ['add type report.due', 'add schedule nightly']);
  assert.match(steps[1].effects[0], /^it fires at ([\d-]+ 0[23]:30, ){3}\.\.\. in Europe\/Berlin$/);
  await p.exits(0, 'apply');
  const [first] = await stored();
  assert.equal(first.data, '{"a": 1.50, "b": "1", "c": [true, null, "no", "007", {"d": "${x}"}], "e": "sales", "f": 123456789012345678901234567890, "g": {}}');
  assert.deepEqual(await p.plan(), []);
  const { out } = await p.exits(0, 'export');
  assert.doesNotMatch(out, /tenant/);
  p.write(out);
  assert.deepEqual(await p.plan('--prune'), []);

  await p.age('3 days');
  const [overdue] = await stored();
  await p.apply(file(`cron: '30 2 * * *', zone: Europe/Berlin`));
  assert.deepEqual(await stored(), [{ ...overdue, data: '{}' }], 'a change of data keeps the missed run');
  p.sql('grant shop to you'); // since PostgreSQL 16, the creator of a role inherits its rights only after this
  await p.apply(file(`cron: '@daily', scope: acme, owner: shop`));
  assert.deepEqual((await stored()).map(row => [row.owner, row.scope, row.file]), [['shop', 'acme', 'default']]);

  await p.refuses(file(`cron: '0 0 31 2 *'`), /rowbell.yaml:3: schedule nightly: .*would never fire/);
  await p.refuses(file('zone: UTC'), /needs the keys cron and type/);
  await p.refuses(file(`cron: '@daily', timezone: UTC`), /there is no key timezone for schedules: the nearest is zone/);
  await p.refuses(file(`cron: '@daily', data: text`), /data: expected keys below it/);
  await p.refuses(file(`cron: '@daily', owner: blog`), /must be a member of role blog/);
  await p.refuses(`schedules: {other: {cron: '@daily', type: nope}}`, /the type 'nope' is not declared/);
  await p.refuses(`name: other\n${file(`cron: '@daily', scope: acme`)}`, /rowbell.yaml \(name: 'default'\) manages it/);

  p.write('schedules:\n');
  assert.match((await p.exits(2, 'apply')).error, /shares no entry .* would stop schedule nightly/);
  assert.equal((await stored()).length, 1);
  await p.exits(0, 'apply', '--prune');
  assert.deepEqual(await p.admin('select scope from rowbell.timers'), [{ scope: 'tenant' }]);
});

test('a dump keeps timers and schedules, and uninstall names them', { ...HANG, ...LONG }, async t => {
  const p = await shop(t);
  assert.doesNotMatch((await p.exits(0, 'schema', 'uninstall', '--dry-run')).out, /timers/);
  await p.app(`select rowbell.record_at(now(), 'due', 'once', scope => 'acme', key => 'k'), rowbell.add_schedule('nightly', '@daily', 'due')`);
  const copy = await world(t, 'select', [], { migrated: false });
  p.sh(`pg_dump '${p.superuserUrl}' | psql -qX -v ON_ERROR_STOP=1 '${copy.superuserUrl}'`);
  const timers = 'select t from rowbell.timers t order by key';
  assert.equal(copy.sql(timers), p.sql(timers));
  copy.sh('rowbell-relay --once');
  assert.equal(copy.sql('select subject from rowbell.recorded_events()'), 'once');
  assert.match((await p.exits(0, 'schema', 'uninstall', '--yes')).out, /all timers and schedules/);
});

test('uninstall names the functions that call Rowbell', { ...HANG, ...LONG }, async t => {
  const p = await shop(t);
  p.sql(`create function remind() returns trigger language plpgsql as $$ begin perform rowbell.record_at(now(), 'due', 's'); end $$;
    create procedure quoted() language sql as $$ select "rowbell" . RECEIPT() $$;
    create function reads() returns bigint language sql as $$ select count(*) from rowbell.events $$;
    create function by_path() returns text language sql set search_path = rowbell as $$ select receipt() $$;
    create function bare() returns void language plpgsql as $$ begin perform receipt(); end $$;
    create function innocent() returns void language plpgsql as $$ begin set rowbell.context = '{}'; perform my_rowbell.record(); end $$`);
  const listed = async (/** @type {string} */ flag) =>
    [...(await p.exits(0, 'schema', 'uninstall', flag)).out.matchAll(/^may break +function (.*)/gm)].map(match => match[1].trim());
  const callers = ['by_path', 'quoted', 'reads', 'remind'].map(name => `public.${name}()`);
  assert.deepEqual(await listed('--dry-run'), callers);
  await p.admin(`alter role shop in database ${await p.admin.one('select current_database()')} set search_path = public, rowbell`);
  assert.deepEqual(await listed('--yes'), ['public.bare()', ...callers]);
});
