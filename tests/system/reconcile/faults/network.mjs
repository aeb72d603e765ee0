// Faults between our processes and their servers, and faults of Redis.
import { sleep } from '../clock.mjs';
import { evidence, expectLog, Missed } from './evidence.mjs';

const HOT_SHARE = 0.2; // of a core: no process may use more while it only waits for the database

async function silence(wire, noticed) {
    const before = wire.stopped;
    wire.set('silent');
    try {
        return `${await noticed()}; ${wire.stopped - before} writes came late`;
    } finally {
        wire.set('open');
    }
}

export const silentDatabase = ({ wires, fleet }) => silence(wires.database, expectLog(fleet, 'database_lost', 2));

// The fleet must recover while PostgreSQL still has the abandoned sessions.
export async function blackHole(world) {
    const noticed = expectLog(world.fleet, 'database_lost', world.fleet.members.length);
    const links = world.wires.database.blackHole();
    try {
        const sign = await noticed();
        await world.recovered();
        return `${links.length} connections; ${sign}`;
    } finally {
        world.wires.database.cut(links);
    }
}

// Connections are cut, so that the names are needed. The processes must reconnect to the addresses that they remember.
export async function dnsGone({ names, wires, receiver, fleet }) {
    const needed = ['database', 'redis', 'receiver'];
    const cut = { database: () => wires.database.cut(), redis: () => wires.redis.cut(), receiver: () => receiver.server.closeAllConnections() };
    names.ignored.clear();
    names.silent = true;
    try {
        await evidence('lookups of all names', () => {
            const missing = needed.filter((name) => !names.ignored.has(name));
            for (const name of missing) cut[name]();
            return missing.length === 0;
        }, 2000);
        await fleet.ready();
    } finally {
        names.silent = false;
    }
    return `lookups of ${needed.join(', ')} got no answer`;
}

// Gateways also work without Redis, so only Redis can say whether they came back.
export function gatewaysSubscribed(world) {
    return world.expect('both gateways subscribe to Redis', async () => {
        const clients = await world.servers.redis('client', 'list', 'type', 'pubsub');
        return clients.split('\n').length >= 2;
    });
}

export const silentRedis = ({ wires, fleet }) => silence(wires.redis, expectLog(fleet, 'redis_lost', 2));

export async function redisRestart({ servers, fleet }) {
    const noticed = expectLog(fleet, 'redis_lost');
    await servers.restartRedis();
    return noticed();
}

// Rowbell stores no keys, so a key of our own shows the flush.
// Both brokers die, and come back after a dispatcher has missed each.
export async function killBrokers({ brokers, servers }) {
    const since = new Date();
    const failed = `select count(distinct left(s.name, 4)) = ${brokers.length} from rowbell.subscriptions s
                      join rowbell.subscription_state h on h.subscription_id = s.id where s.kind = 'broker' and h.last_failure_at > $1`;
    await Promise.all(brokers.map((broker) => broker.kill()));
    try {
        await evidence('failed attempts', () => servers.value(failed, [since]));
        return 'attempts at both brokers failed';
    } finally {
        await Promise.all(brokers.map((broker) => broker.start()));
    }
}

export async function redisFlush({ servers }) {
    await servers.redis('set', 'reconcile', '1');
    const before = await servers.redis('dbsize');
    await servers.redis('flushall');
    if (await servers.redis('exists', 'reconcile') !== '0') throw new Missed('our key is still there');
    return `keys removed: ${before}`;
}

// --outage: the database, then Redis, are away for `seconds`: half of the time refused, half of it silent.
export async function outage({ wires, fleet, problems }, seconds, say) {
    for (const [name, wire] of Object.entries(wires)) {
        await sleep(3000);
        const before = fleet.cpuSeconds();
        for (const state of ['refused', 'silent']) {
            wire.set(state);
            say(`the ${name} is ${state} for ${seconds / 2} s`);
            await sleep(seconds * 500);
        }
        for (const [member, used] of fleet.cpuSeconds()) {
            const share = (used - before.get(member)) / seconds;
            if (name === 'database' && share > HOT_SHARE) problems.push(`${member} used ${(share * 100).toFixed(0)} % of a core without a ${name}`);
        }
        wire.set('open');
        say(`the ${name} is back`);
    }
    await sleep(3000);
}
