// Faults of the PostgreSQL server. They also interrupt the application.
import { execFileSync } from 'node:child_process';
import { statfsSync } from 'node:fs';
import { sleep } from '../clock.mjs';
import { recordMany } from '../load.mjs';
import { changeOf } from '../report.mjs';
import { withSession } from '../servers.mjs';
import { evidence, expectLog, Missed, whoLogged } from './evidence.mjs';

const BURST_EVENTS = 1000;
const FULL_MS = 3000;

export async function crash({ servers, fleet }) {
    const noticed = expectLog(fleet, 'database_lost', fleet.members.length);
    await servers.crashPostgres();
    await servers.startPostgres();
    return noticed();
}

// Returns false if the tmpfs holds more than that.
function resize(disk, bytes) {
    try {
        execFileSync('mount', ['-o', `remount,size=${bytes}`, disk], { stdio: 'ignore' });
        return true;
    } catch {
        return false;
    }
}

// The server's private tmpfs shrinks to what it holds. Then a burst commits, so that our processes have to write.
// Half of the time, and whenever the tables have room left, the spare WAL files are used up too.
export async function diskFull({ servers, fleet, logins, options: { disk } }, random) {
    const { blocks, bsize } = statfsSync(disk);
    // If a table cannot grow, a statement fails. If the WAL cannot, the server stops.
    const logged = fleet.watch(/could not extend file|No space left/);
    const sentinel = await servers.pool.connect(); // its session ends if the server stops
    sentinel.on('error', () => {});
    try {
        await withSession(logins.app, async (client) => {
            await client.query('begin');
            await recordMany(client, BURST_EVENTS);
            await evidence('a full disk', () => resize(disk, (blocks - statfsSync(disk).bfree + 1) * bsize), 0);
            await client.query('commit').catch(() => {}); // the ledger says whether it did
        });
        await sleep(FULL_MS);
        const found = await logged();
        const sign = found.length > 0 ? whoLogged(found) : 'no table had to grow';
        if (random.below(2) === 0 && found.length > 0) return sign;
        const switchWal = () => servers.query(`select pg_logical_emit_message(false, 'reconcile', ''), pg_switch_wal()`);
        const panic = await evidence('a full WAL', () => switchWal().then(() => null, (error) => error.message), 0);
        await sleep(FULL_MS);
        return `${sign}; then: ${panic}`;
    } finally {
        resize(disk, blocks * bsize);
        await sleep(500);
        const survived = await sentinel.query('select').then(() => true, () => false);
        sentinel.release(true);
        if (!survived) {
            await servers.crashPostgres();
            await servers.startPostgres();
        }
    }
}

// Take it before a failover, for idsSince and forgetLost.
export async function markOf(world) {
    return { snapshot: await world.servers.value('select pg_current_snapshot()'), position: await world.streamEnd() };
}

// The ids of the events and stream entries that this server has committed since `mark`.
export async function idsSince(client, mark) {
    const { rows } = await client.query(`
        select rowbell.event_id(occurred_at, seq)::text as id from rowbell.events where not pg_visible_in_snapshot(xact, $1)
        union all
        select position::text from rowbell.stream_log where stream_id = 1 and position > $2`, [mark.snapshot, mark.position]);
    return rows.map((row) => row.id);
}

async function entriesAfter(servers, position) {
    const { rows } = await servers.query('select * from rowbell.stream_log where stream_id = 1 and position > $1', [position]);
    return rows.map((row) => ({ id: row.position, change: changeOf(row.name, row.key, row.op) }));
}

// had: idsSince of the former primary. Removes the commits that a failover lost from what the consumers received, once
// they have caught up. Returns the lost ids, and how many of them each consumer had.
export async function forgetLost(world, mark, had) {
    const lost = new Set(had);
    for (const id of await idsSince(world.servers, mark)) lost.delete(id);
    const entries = await entriesAfter(world.servers, mark.position);
    world.receiver.mirror.failOver(lost);
    world.shop?.failOver(lost);
    return { lost, undone: world.channels.map((channel) => channel.failOver(lost, entries)) };
}

// What the manual prescribes for a receiver with a copy. The next fault may strike during the backfill.
async function repairTracked(world) {
    await world.expect('the failover is reported', () => world.servers.value(`
        select count(*) > 0 from rowbell.failovers where rowbell.timelines_since(former_timeline) = 1 and loss is not null`));
    await withSession(world.logins.app, (client) => world.shop.tracked.backfill(client));
}

// Consumers receive commits that the standby lacks, and then the standby takes over. The lost tail is the difference
// between the two servers.
export async function failover(world) {
    const { servers, subscribers } = world;
    const mark = await markOf(world);
    await servers.makeStandby();
    const copied = await world.streamEnd();
    await evidence('entries that the standby lacks', async () => await world.streamEnd() > copied);
    await world.recovered();

    await servers.crashPostgres();
    const had = await servers.inspectPostgres((client) => idsSince(client, mark));
    await servers.startStandby();
    await servers.query('select pg_promote()');
    const promoted = await world.streamEnd();
    await world.expect('the stream continues', async () => await world.streamEnd() > promoted);
    await world.recovered();

    const { lost, undone } = await forgetLost(world, mark, had);
    if (world.shop) await repairTracked(world);
    if (undone.every((count) => count === 0)) throw new Missed('no consumer had received a lost commit');
    // Not the roaming one: docs/reference/limits.md says when a client that resumes gets no reset.
    for (const { channel } of subscribers.slice(0, -1)) {
        if (!channel.resets.some((reset) => lost.has(reset.from))) world.problems.push(`${channel.name} got no reset after a failover`);
    }
    return `${lost.size} events and entries were lost; consumers had received ${undone.join(', ')} of them`;
}
