// rowbell.cron_times against the npm package cron-parser, and what it refuses.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CronExpressionParser } from 'cron-parser';
import { LONG } from '../../support/long.mjs';
import { HANG, shop } from './shop.mjs';

/** @typedef {import('./shop.mjs').Session} Session */
const DAY = 86_400_000;
const iso = (/** @type {Date | number} */ time) => new Date(time).toISOString().replace(':00.000', '');

/** @param {Session} session @param {string} cron @param {string} zone @param {string} after @param {number} most */
const ours = async (session, cron, zone, after, most) =>
  (await session('select rowbell.cron_times($1, $2, $3, $4) as at', [cron, zone, after, most])).map(row => iso(row.at));
/** @param {string} cron @param {string} tz @param {string} after @param {number} most */
const theirs = (cron, tz, after, most) =>
  CronExpressionParser.parse(cron, { tz, currentDate: after }).take(most).map(time => iso(time.toDate()));

// Past years, on which the zone files of PostgreSQL and Node agree.
const ZONES = ['UTC', 'Europe/Berlin', 'Europe/London', 'America/New_York', 'America/St_Johns', 'Australia/Sydney', 'Asia/Kathmandu',
  'Asia/Tokyo', 'Pacific/Auckland', 'Pacific/Kiritimati', 'Etc/GMT+12'];
const ODD_ZONES = ['Australia/Lord_Howe', 'America/Havana', 'America/Santiago', 'Antarctica/Troll', 'Africa/Casablanca', 'Pacific/Chatham'];

test('cron: the times equal those of cron-parser, over zones and years', { ...HANG, ...LONG }, async t => {
  const { app } = await shop(t);
  await app(`set timezone = 'Asia/Tehran'`);
  /** @type {[string, number][]} */
  const crons = [['30 2 * * sun', 210], ['30 1 * 3,4,10,11 0', 70], ['0 0 1,15 * *', 96], ['45 23 31 * *', 28], ['0 9 13 * fri', 100],
    ['5-50/20 9-17/4 1 jan-dec/5 *', 100], ['0 12 * feb 5-7', 48], ['0 0 29 2 *', 1], ['@yearly', 4], ['@monthly', 48], ['0 6 */10 * *', 100]];
  for (const zone of ZONES) {
    for (const [cron, most] of crons) {
      assert.deepEqual(await ours(app, cron, zone, '2020-01-01T00:00Z', most), theirs(cron, zone, '2020-01-01T00:00Z', most), `${cron} in ${zone}`);
    }
  }
  for (const [zone, after] of [['Europe/Berlin', '2023-03-25T12:00Z'], ['Europe/Berlin', '2023-10-28T12:00Z'],
    ['America/New_York', '2021-03-13T12:00Z'], ['America/New_York', '2021-11-06T12:00Z']]) {
    for (const cron of ['*/20 * * * *', '30 * * * *', '30 2 * * *']) {
      assert.deepEqual(await ours(app, cron, zone, after, 80), theirs(cron, zone, after, 80), `${cron} in ${zone} after ${after}`);
    }
  }
});

// Libraries differ where clocks change at midnight, or by other than an hour. So these zones are checked against a clock that is read
// every quarter of an hour.
test('cron: a fixed time fires once, and wildcard hours follow the clock, at every change of odd zones', { ...HANG, ...LONG }, async t => {
  const { app } = await shop(t);
  let changes = 0;
  for (const zone of [...ODD_ZONES, 'Europe/Berlin']) {
    const format = new Intl.DateTimeFormat('sv', { timeZone: zone, dateStyle: 'short', timeStyle: 'short' });
    const wall = (/** @type {number} */ time) => Date.parse(`${format.format(time)}Z`);
    for (let day = Date.UTC(2021, 0); day < Date.UTC(2024, 0); day += DAY) {
      const offset = wall(day) - day;
      if (offset === wall(day + DAY) - day - DAY) continue;
      changes++;
      const ticks = Array.from({ length: 4 * 96 }, (_, i) => day - DAY + (i + 1) * 900_000);
      const walls = ticks.map(wall);
      for (const [cron, hours] of Object.entries({ '15,45 *': null, '15,45 0-3,23': [0, 1, 2, 3, 23], '15,45 2': [2], '15,45 0': [0] })) {
        const matches = (/** @type {number} */ local) => local % 1_800_000 === 900_000 && (hours?.includes(new Date(local).getUTCHours()) ?? true);
        const expected = ticks.filter((tick, i) => (matches(walls[i]) && (!hours || walls.indexOf(walls[i]) === i)) ||
          (hours && matches(tick + offset) && tick + offset < walls[walls.length - 1] && !walls.includes(tick + offset))).map(iso);
        const about = `${cron} in ${zone} around ${iso(day)}`;
        assert.deepEqual(await ours(app, `${cron} * * *`, zone, iso(day - DAY), expected.length), expected, about);
      }
    }
  }
  assert.equal(changes, 42);
});

test('cron: each time is found from any start, forwards and backwards', { ...HANG, ...LONG }, async t => {
  const { admin } = await shop(t);
  for (const [zone, after] of [['Europe/Berlin', '2023-03-25T20:00Z'], ['Europe/Berlin', '2023-10-28T20:00Z'], ['America/Havana', '2023-11-04T22:00Z'],
    ['Australia/Lord_Howe', '2023-09-30T10:00Z'], ['Pacific/Apia', '2011-12-29T20:00Z']]) {
    for (const cron of ['*/20 * * * *', '10,50 0-3 * * *', '0 0 29 2 *']) {
      const wrong = await admin(`
        with times as (select t, lag(t) over (order by t) as before from rowbell.cron_times($1, $2, $3, 40) t)
        select t from times where rowbell.cron_search($1, $2, coalesce(before, $3), 1, 1) <> array[t] or t <= before
                               or before is not null and rowbell.cron_search($1, $2, t, -1, 1) <> array[before]`, [cron, zone, after]);
      assert.deepEqual(wrong, [], `${cron} in ${zone}`);
    }
  }
});

test('cron: untidy input is read, and wrong input is explained', HANG, async t => {
  const { app } = await shop(t);
  const times = (/** @type {string} */ cron, zone = 'UTC') => ours(app, cron, zone, '2024-01-01T00:00Z', 12);
  for (const [untidy, tidy] of [[' 05\t04  * * SUN\r\n', '5 4 * * 0'], ['0 0 * * 7', '0 0 * * 0'], ['0 0 * * Fri-Sun', '0 0 * * 0,5,6'],
    ['0 0 ? January,SEPT Tues', '0 0 * 1,9 2'], ['0 0 * * sun, wed ,0', '0 0 * * 0,3'], ['\ufeff@DAILY\u00a0', '0 0 * * *'], ['@midnight', '0 0 * * *'],
    ['10/20 * * * *', '10,30,50 * * * *'], ['0 0 * * 0-7', '0 0 * * *'], ['0 0 * * 1/2', '0 0 * * 1,3,5'], ['*/60 * * * *', '@hourly'],
    ['@weekly', '0 0 * * 0'], ['0 0 30 2 mon', '0 0 * 2 1']]) {
    assert.deepEqual(await times(untidy), theirs(tidy, 'UTC', '2024-01-01T00:00Z', 12), untidy);
  }
  assert.deepEqual(await times('@daily', ' europe/BERLIN\n'), await times('@daily', 'Europe/Berlin'));
  assert.deepEqual((await times('0 0 */2 * mon')).slice(0, 3), ['2024-01-15T00:00Z', '2024-01-29T00:00Z', '2024-02-05T00:00Z'], 'a star: both fields');
  assert.deepEqual(await ours(app, '0 0 29 2 */7', 'UTC', '2088-03-01T00:00Z', 1), ['2128-02-29T00:00Z']);

  for (const [cron, message] of Object.entries({
    '0 0 30 2 *': /would never fire, because none of its months has 30 days/, '0 0 31 apr,jun */2': /never fire/, '': /has 0 of 5 fields/,
    '* * * *': /has 4 of 5/, '0 0 0 * * *': /6 fields instead of 5: leave out seconds/, '@reboot': /the names are @hourly/,
    'CRON_TZ=UTC 0 0 * * *': /give the zone separately/, '60 * * * *': /the minute '60' is not 0 to 59/, '0 24 * * *': /the hour '24' is not 0 to 23/,
    '0 0 0 * *': /day of month '0' is not 1 to 31/, '0 0 * 13 *': /month '13' is not 1 to 12 or a name such as feb/, '0 0 * * 8': /day of week '8'/,
    '0 0 * * moon': /'moon' is not 0 to 7/, 'jan * * * *': /the minute 'jan'/, '*/0 * * * *': /step of the minute is not 1 to 60/,
    '*/90 * * * *': /step of the minute/, '0 22-2 * * *': /runs backwards/, '0 0 L * *': /L, W and # are not supported/, '0 0 * * 1#2': /not supported/,
    '1,,2 * * * *': /the minute '' is not/, '99999999999 * * * *': /is not \*, a value/, '-1 * * * *': /is not \*/, ['1,'.repeat(300)]: /more than 500/,
  })) {
    await assert.rejects(times(cron), { code: '22023', message }, cron);
  }
  for (const zone of ['Mars/Olympus', 'CET', 'PST', 'UTC+3', '+02:00', 'Europe/Berlin1', 'Etc/GMT+99', 'Berlin', '', '../../etc/passwd']) {
    await assert.rejects(times('@daily', zone), { code: '22023', message: /there is no time zone/ }, zone);
  }
  for (const call of ['null', `'@daily', null`, `'@daily', after => 'infinity'`, `'@daily', most => 0`]) {
    await assert.rejects(app(`select rowbell.cron_times(${call})`), { code: '22023' }, call);
  }
});

test('cron: a time that its zone always skips is refused, and the rarest day is found', { ...HANG, ...LONG }, async t => {
  const { app, admin } = await shop(t);
  // The search looks 50 years ahead, and no place keeps its rules that long. So these zones are rules in POSIX's form: the clocks
  // skip midnight on the second Sunday of March, and on the last.
  for (const [cron, zone] of [['30 */24 8-14 3 */7', 'CST5CDT,M3.2.0/0,M11.1.0/1'], ['* */24 25-31 3 */7', 'AZT1AZST,M3.5.0/0,M10.5.0/1']]) {
    await assert.rejects(admin(`select rowbell.cron_search($1, $2, '2024-01-01Z', 1, 1000)`, [cron, zone]),
      { code: '22023', message: /would never fire, because the clocks of/ });
  }
  assert.deepEqual(await ours(app, '0 0 29 2 */7', 'UTC', '2060-03-01Z', 3),
    [2088, 2128, 2156].map(year => `${year}-02-29T00:00Z`));
});
