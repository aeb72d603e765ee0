// The chores of the housekeeper, from its own table. A dispatcher runs them all at once and then rests for a minute, so
// here each statement is stepped as dispatcher/housekeeper.c does it, with the settings of its session.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { captures, source, until } from '../../release/surface/build.mjs';
import { DUE_COPIES, retentionMs } from './history.mjs';

const read = path => readFileSync(`${source}/${path}`, 'utf8');
const HEADERS = captures(read('meson.build'), /'(common\/rules\/\w+\.h)'/g);
const SETTINGS = [...read('common/db/db_session.c').matchAll(/^ {4}\{"(jit|enable_\w+|search_path)", "\w+", "(.*?)"\}/gm)]
  .map(([, name, value]) => `set ${name} = ${value}`).join('; ');
const DEAD = "(select id from rowbell.subscriptions where customer = 'dead')";

// What gives a chore something to do, which it must then report. The others only have to succeed.
const WORK = {
  events_pruned: () => {}, // the measured run has a shorter retention
  attempts_pruned: () => {},
  stream_log_pruned: () => {},
  jobs_expired: ({ shop, dead }) => shop.rowbell('app', `subscription set ${dead} --expire-after 10m`),
  outages_announced: ({ shop }) => shop.sql('app', `delete from rowbell.outages;
    update rowbell.jobs_waiting set state = 'waiting', run_at = now() + interval '1 day'
     where (subscription_id, event_seq) = (select ${DEAD}, max(event_seq) from rowbell.jobs_waiting where subscription_id = ${DEAD})`),
  portal_pruned: ({ shop }) => shop.sql('app', "update rowbell.portal_links set expires_at = now() - interval '30 days'"),
  rows_backfilled: ({ shop, other0 }) => shop.rowbell('app', `backfill start ${other0} --no-wait`),
};

// It reports no rows, and does nothing soon after a sample.
const ageSamples = ({ shop }) => shop.sql('app', "update rowbell.history set sampled_at = sampled_at - interval '1 minute'");

// For each way of stepping: whether the next step follows at once, after one that returned these columns. A chore that
// rests between its steps costs only that much at a time, however long its scan takes.
const GOES_ON = {
  ONE_STEP: () => false,
  REMEMBERING: () => false,
  WHILE_FULL: ([rows], chore) => rows >= chore.stepRows,
  AS_TOLD: ([, waitMs]) => waitMs === 0,
  SCAN_FROM_START: ([, after]) => after !== null,
  SCAN_SLOWLY: () => false,
  SCAN_ONWARDS: ([, after]) => after !== null,
};

function choreTable() {
  const [text] = captures(read('dispatcher/housekeeper.c'), /chores\[CHORES\] = \{\n(.*?)\n\};/gs);
  const rows = [...text.matchAll(/\{"(\w+)", &sql_(\w+), \w+, (\w+), (\d+)/g)];
  assert.equal(rows.length, text.match(/\] = /g).length, 'each chore is understood');
  return rows.map(([, name, file, stepping, stepRows]) =>
    ({ name, path: `dispatcher/sql/${file}.sql`, stepping, stepRows: Number(stepRows) }));
}

// Runs a chore until it rests, after `place`. Returns the rows that it has handled, and the place for its next run.
function runChore(shop, chore, ageMs, place) {
  chore.text ??= execFileSync('python3', ['common/base/embed.py', ...HEADERS, 'print', chore.path],
    { cwd: source, encoding: 'utf8' });
  const parameters = captures(read(chore.path), /^-- {3}@(\w+)/gm), isScan = chore.stepping.startsWith('SCAN');
  return shop.session(async session => {
    await session.query(SETTINGS);
    let rows = 0, columns;
    do {
      const values = parameters.map(name => (name.endsWith('_ms') ? ageMs : place ?? (isScan ? '0' : null)));
      [columns] = (await session.query({ text: chore.text, values, rowMode: 'array' })).rows;
      rows += Number(columns[0]);
      place = chore.stepping === 'SCAN_ONWARDS' ? columns[1] ?? place : columns[1];
    } while (GOES_ON[chore.stepping](columns, chore));
    return { rows, place };
  });
}

// The second run is measured, because a housekeeper lives long. `change` comes between the two.
const secondRun = (name, chore, change) => ({
  name: `chore ${name}`,
  async prepare(given) {
    const { place } = await runChore(given.shop, chore, retentionMs(given.size));
    await change?.(given);
    return place;
  },
  // A backfill queues its first rows only after some steps.
  run: ({ shop, size, prepared }) => until('the chore to handle rows',
    async () => (await runChore(shop, chore, retentionMs(size, DUE_COPIES), prepared)).rows > 0 || !(name in WORK)),
});

const table = choreTable();
export const chores = [
  ...table.map(chore => secondRun(chore.name, chore, chore.name === 'history_sampled' ? ageSamples : WORK[chore.name])),
  secondRun('jobs_expired, once an hour', table.find(chore => chore.name === 'jobs_expired'),
    ({ shop }) => shop.sql('app', "update rowbell.expiries set began_at = began_at - interval '1 hour'")),
];
