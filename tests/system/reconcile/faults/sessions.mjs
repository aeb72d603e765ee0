// What other sessions of the database do to ours.
import { sleep } from '../clock.mjs';
import { recordMany } from '../load.mjs';
import { withSession } from '../servers.mjs';
import { evidence, expectLog, Missed, whoLogged } from './evidence.mjs';

const HELD_JOBS = 5000;
const WRITER_MOST_S = 180;

export async function terminateBackends({ servers, fleet }) {
    const noticed = expectLog(fleet, 'database_lost', fleet.members.length);
    const count = await servers.value(`select count(*) filter (where pg_terminate_backend(pid))
                                         from pg_stat_activity where application_name like 'rowbell-%'`);
    return `${count} sessions; ${await noticed()}`;
}

// Locks a table, waits until one of our sessions needs it, then asks for a table that this session has locked. The other
// session is the victim, because this one never looks for deadlocks.
const deadlockAt = (table) => `
  do $$
  declare
    held regclass;
  begin
    set local deadlock_timeout = '1h';
    set local lock_timeout = '1500ms';
    lock rowbell.${table} in share mode;
    for try in 1..100 loop
      select h.relation into held
        from pg_locks w
        join pg_locks h on h.pid = w.pid and h.granted and h.mode = 'RowExclusiveLock'
        join pg_class c on c.oid = h.relation and c.relkind = 'r'
       where w.relation = 'rowbell.${table}'::regclass and not w.granted;
      if found then
        execute format('lock %s in share mode', held);
        return;
      end if;
      perform pg_sleep(0.01);
    end loop;
  exception when lock_not_available or deadlock_detected then
    return;
  end $$`;

export function deadlock({ servers, fleet }) {
    const victims = fleet.watch(/deadlock detected/);
    return evidence('a deadlock', async () => {
        for (const table of ['attempts_stored', 'stream_log', 'jobs']) await servers.query(deadlockAt(table));
        const found = await victims();
        return found.length > 0 && whoLogged(found);
    });
}

export function lockTimeout({ servers, fleet }) {
    const noticed = expectLog(fleet, 'lock timeout');
    return withSession(servers.databaseUrl, async (client) => {
        await client.query('begin; lock rowbell.jobs');
        return noticed();
    });
}

export function longWriter({ servers, logins, options }) {
    const seconds = Math.min(Number(options.seconds), WRITER_MOST_S);
    return withSession(logins.app, async (client) => {
        await client.query('begin');
        const [id] = await recordMany(client, 1);
        await sleep(seconds * 1000);
        const overtaken = await servers.value(
            'select count(*)::int from rowbell.events where seq > rowbell.event_seq($1) and fanned_out_at is not null', [id]);
        await recordMany(client, 1);
        await client.query('commit');
        if (overtaken === 0) throw new Missed('no later event was fanned out first');
        return `open for ${seconds} s, while ${overtaken} later events were fanned out`;
    });
}

export function pause({ servers, logins, receiver, problems }) {
    return withSession(logins.app, async (client) => {
        await client.query(`select rowbell.set_subscription_state('reconcile', 'paused')`);
        try {
            const ids = await recordMany(client, HELD_JOBS);
            const held = await evidence('held jobs', () => servers.value(
                `select case when count(*) >= $1 then count(*) end from rowbell.jobs_waiting where state = 'held'`, [HELD_JOBS]));
            if (ids.some((id) => receiver.channel.deliveries.has(id))) problems.push('a paused subscription got a request');
            return `${held} jobs were held`;
        } finally {
            await client.query(`select rowbell.set_subscription_state('reconcile', 'active')`);
        }
    });
}
