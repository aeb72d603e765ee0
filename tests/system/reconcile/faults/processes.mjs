// Faults of our own processes.
import { existsSync, readdirSync, readlinkSync, realpathSync } from 'node:fs';
import { now, sleep } from '../clock.mjs';
import { LEASE_MS } from '../load.mjs';
import { evidence, Missed } from './evidence.mjs';

const BACKLOG_MS = 500;
const HOUR_MS = 3_600_000;

export const libfaketime = readdirSync('/usr/lib').map((name) => `/usr/lib/${name}/faketime/libfaketime.so.1`).find(existsSync);

// Makes the receiver ignore a request. Returns its id, and the dispatcher that is waiting for the response.
function requestInFlight({ receiver, fleet }) {
    return evidence('a request in flight', async () => {
        const request = await receiver.ignoreNext(1000);
        const sender = request && fleet.peerOf(request.socket);
        return sender && { id: request.headers['webhook-id'], sender };
    }, 0);
}

export async function kill({ fleet }, random) {
    await sleep(2000);
    const member = random.pick(fleet.members);
    await fleet.restart(member, 'SIGKILL');
    return `${member.name} died`;
}

export async function killSender(world, random) {
    await sleep(200 + random.below(300));
    const { id, sender } = await requestInFlight(world);
    await world.fleet.restart(sender, 'SIGKILL');
    return `${sender.name} died while it sent ${id}`;
}

// The next kill does not wait for the dead process's leases, only until the backlog is claimed. Those leases count towards
// max_in_flight, so faster kills would leave no slot for new jobs.
export async function backlogClaimed(world) {
    const { fleet, servers } = world;
    await fleet.ready();
    await sleep(BACKLOG_MS); // a job that nobody claims gets that old
    await world.expect('the backlog is claimed', () => servers.value(`
        select coalesce(bool_and(e.occurred_at > now() - interval '${BACKLOG_MS} ms'), true)
          from rowbell.jobs j
          join rowbell.subscriptions s on s.id = j.subscription_id and s.name = 'reconcile'
          join rowbell.events e on e.seq = j.event_seq
         where j.lease_until is null`));
}

export async function freeze(world, random) {
    const { fleet, receiver } = world;
    const { id, sender } = await requestInFlight(world);
    const frozen = [sender, random.pick(fleet.of('relay')), random.pick(fleet.of('gateway'))];
    for (const { child } of frozen) child.kill('SIGSTOP');
    try {
        await sleep(LEASE_MS);
        await world.expect('the other dispatcher takes over', () => receiver.channel.deliveries.has(id));
    } finally {
        for (const { child } of frozen) child.kill('SIGCONT');
    }
    return `${frozen.map((member) => member.name).join(', ')} were stopped until the other dispatcher had sent ${id}`;
}

// The clocks stay wrong, so that later faults meet them too.
export async function wrongClocks({ fleet }, random) {
    const sign = random.pick([1, -1]);
    for (const member of fleet.members) {
        const hours = member.name.endsWith('1') ? sign : -sign;
        member.environment = { ...member.environment,
            LD_PRELOAD: libfaketime, FAKETIME: hours > 0 ? '+1h' : '-1h', FAKETIME_DONT_FAKE_MONOTONIC: '1' };
        await fleet.restart(member, 'SIGKILL');
        await fleet.ready(member.name);
        const [, time] = /\btime=(\S+)/.exec(await fleet.log(member));
        if (Math.round((Date.parse(time) - now()) / HOUR_MS) !== hours) throw new Missed(`${member.name} logged the time ${time}`);
    }
    return 'three processes log times an hour ahead, and three an hour behind';
}

export async function rollingDeploy({ fleet, options }, random) {
    const builds = [options.binaries, options['other-build']];
    const [former, build] = fleet.members[0].path.startsWith(`${options.binaries}/`) ? builds : builds.reverse();
    for (const member of random.shuffle(fleet.members)) {
        member.path = build + member.path.slice(former.length);
        await fleet.restart(member, 'SIGTERM');
        await fleet.ready(member.name);
        const program = readlinkSync(`/proc/${member.child.pid}/exe`);
        if (!program.startsWith(`${realpathSync(build)}/`)) throw new Missed(`${member.name} runs ${program}`);
    }
    return `all processes now run from ${build}`;
}
