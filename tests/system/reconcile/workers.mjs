// --workers: tasks of 1,000 tenants, and three workers that count each run in the transaction that completes its job.
// The seed decides the tasks, how attempts end, and the changes of the options fair and rate.
import { sleep } from './clock.mjs';
import { keepWriting } from './load.mjs';
import { Random } from './schedule.mjs';
import { withSession } from './servers.mjs';

const SCHEMA = `
  create table tasks (id bigserial primary key, tenant text, runs int not null default 0);
  select rowbell.declare_type('task.due');
  select rowbell.add_worker('tasks', '{task.due}', options => '{"fair": true}', all_scopes => true)`;
const ADD = `
  with added as (insert into tasks (tenant) select unnest($1::text[]) returning *)
  select rowbell.record('task.due', id::text, '{}', tenant) from added`;
const RUN = `update tasks set runs = runs + 1 where id = $2 and (select rowbell.worker_complete(array[$1::uuid], false)) = '{}'`;

async function addTasks(client, random) {
    const tenants = Array.from({ length: 10 }, () => random.pick(['big', null, `${random.below(1000)}`]));
    await client.query(ADD, [tenants]);
    if (random.below(8) === 0) {
        const options = { fair: random.below(4) > 0, rate: random.pick([null, null, 12.5, 100]) };
        await client.query(`select rowbell.set_worker('tasks', $1)`, [options]);
    }
}

async function runTasks(client, random) {
    const { rows } = await client.query(`select * from rowbell.worker_fetch('tasks', $1, '3 s')`, [1 + random.below(30)]);
    for (const { token, subject, attempt } of rows) {
        const fate = attempt === 1 && ['lost', 'postponed'][random.below(20)];
        if (!fate) await client.query(RUN, [token, subject]);
        if (fate === 'postponed') await client.query(`select rowbell.worker_fail($1, 'later', '100 ms')`, [token]);
    }
}

// Runs until `signal`, and then until no job is left. Adds to world.problems unless each task has run exactly once.
export async function workersRun(world, signal, mayFail) {
    const repeat = (step, name, end) => {
        const random = new Random(`${world.options.seed} ${name}`);
        return keepWriting(() => withSession(world.logins.app, async (client) => {
            for (; !end.aborted; await sleep(250)) await step(client, random);
        }), end, mayFail);
    };
    const drained = new AbortController();
    const workers = [1, 2, 3].map((name) => repeat(runTasks, name, drained.signal));
    await repeat(addTasks, 'tasks', signal);
    await world.caughtUp(['tasks']).finally(() => drained.abort());
    await Promise.all(workers);
    const { rows: [{ tasks, wrong }] } = await world.servers.query(
        'select count(*)::int as tasks, count(*) filter (where runs <> 1)::int as wrong from tasks');
    const result = `workers: ${wrong} of ${tasks} tasks did not run exactly once`;
    console.log(result);
    if (wrong > 0 || tasks === 0) world.problems.push(result);
}

export const workersPrepare = (world) => withSession(world.logins.app, (client) => client.query(SCHEMA));
