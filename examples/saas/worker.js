// Reminds of open tasks, and tells tenants of their broken webhook endpoints. Each worker serves all tenants.
import { startWorker } from 'rowbell/worker';
import { pool, setTenant } from './database.js';

const reminders = startWorker(pool, 'reminders', {
  // The comment commits together with the job's completion, so it is written once. A job's scope is its tenant.
  'task.due': job => job.transaction(async client => {
    await setTenant(client, job.scope);
    await client.query(
      "insert into comments (task_id, body) select id, 'Reminder: still open' from tasks where id = $1 and not done",
      [job.data.id]);
  }),
});

/**
 * Returns a handler that gives the endpoint's tenant a task. Your application would send a mail. An open task is not
 * repeated: its own event can expire at the broken endpoint, and that would make the next one.
 * @param {string} news
 * @param {boolean} done
 * @returns {import('rowbell/worker').Handler}
 */
const tell = (news, done) => job => job.transaction(async client => {
  await setTenant(client, job.data.scope);
  await client.query(
    'insert into tasks (title, done) select $1, $2 where not exists (select from tasks where title = $1 and not done)',
    [`Your endpoint ${job.data.subscription} ${news}`, done]);
});

const outages = startWorker(pool, 'outages', {
  'rowbell.subscription.failing': tell('is failing: see its attempts in the portal', false),
  'rowbell.subscription.recovered': tell('works again', true),
  'rowbell.subscription.disabled': tell('is disabled: repair it, and resume it in the portal', false),
  'rowbell.subscription.expired': tell('has missed events, which have expired', false),
});

const workers = [reminders, outages];
for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => workers.forEach(worker => worker.stop()));
await Promise.all(workers.map(worker => worker.done));
await pool.end();
