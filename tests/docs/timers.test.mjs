// The examples of docs/events/timers.md.
import assert from 'node:assert/strict';
import { TABLES, project, summary } from '../cli/apply/project.mjs';
import { testEachLogin } from './logins.mjs';
import { merged } from '../support/declarations.mjs';
import { blocks } from '../support/world.mjs';

testEachLogin('docs/events/timers.md: a timer, a schedule, and the commands', async (t, login) => {
  const p = await project(t, TABLES, login);
  const [later, unlessPaid, ...otherSql] = blocks('docs/events/timers.md', 'sql');
  const [operate, ...otherShell] = blocks('docs/events/timers.md', 'sh'), parts = blocks('docs/events/timers.md', 'yaml');
  assert.deepEqual([...otherSql, ...otherShell], [], 'each block is run here');
  await p.apply(merged(...parts));
  assert.deepEqual(summary(await p.plan()), []);
  assert.match(p.sql(later), /^[0-9a-f-]{36}\n.*\|\{"items": 2\}\nt$/);

  const next = p.sql(`select to_char(planned_at at time zone 'Europe/Berlin', 'Dy HH24:MI') from rowbell.find_timer(key => 'nightly')`);
  assert.match(next, /^(Mon|Tue|Wed|Thu|Fri) 02:30$/);
  assert.match(p.sh(operate), /recorded event [0-9a-f-]{36}\n$/);
  await p.apply(merged(...parts).replace(/^schedules:\n( .*\n)+/m, ''), '--prune');
  const { planned_at: plannedAt, ...data } = JSON.parse(p.sql(`select data from rowbell.recorded_events() where subject = 'nightly'`));
  assert.deepEqual({ ...data, planned_at: '2027-01-04T01:30:00Z' }, JSON.parse(blocks('docs/events/timers.md', 'json')[0]));
  assert.match(plannedAt, /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$/);
  assert.equal(p.sql('select count(*) from rowbell.timers'), '0');

  p.sql(`${unlessPaid} insert into invoices values (1), (2); update invoices set paid = true where id = 1`);
  assert.equal(p.sql('select subject from rowbell.timers'), 'invoices/2');
});
