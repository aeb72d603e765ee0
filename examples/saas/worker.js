// Reminds of open tasks, with a comment. One worker serves all tenants: a job's scope is its tenant.
import { startWorker } from 'rowbell/worker';
import { pool, setTenant } from './database.js';

const worker = startWorker(pool, 'reminders', {
  // The comment commits together with the job's completion, so it is written once.
  'task.due': job => job.transaction(async client => {
    await setTenant(client, job.scope);
    await client.query(
      "insert into comments (task_id, body) select id, 'Reminder: still open' from tasks where id = $1 and not done",
      [job.data.id]);
  }),
});

for (const signal of ['SIGTERM', 'SIGINT']) process.once(signal, () => worker.stop());
await worker.done;
await pool.end();
