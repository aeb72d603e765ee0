// The faults of dev/reconcile.
//   strike(world, random)  causes the fault and ends it. Returns the evidence that it struck, or throws Missed.
//   track                  faults of one track run one after the other (schedule.mjs)
//   settle(world)          resolves when the fleet has recovered; by default, world.recovered()
//   lacks(options)         what this machine or user lacks for it, if anything
import * as network from './network.mjs';
import * as postgres from './postgres.mjs';
import * as processes from './processes.mjs';
import * as sessions from './sessions.mjs';

const noWait = () => {};
const ofRedis = { track: 'redis', settle: network.gatewaysSubscribed };

export const faults = [
    { name: 'kill', track: 'fleet', strike: processes.kill, settle: ({ fleet }) => fleet.ready() },
    { name: 'kill_sender', track: 'fleet', strike: processes.killSender, settle: processes.backlogClaimed },
    { name: 'freeze', track: 'fleet', strike: processes.freeze },
    { name: 'wrong_clocks', track: 'fleet', strike: processes.wrongClocks, lacks: () => !processes.libfaketime && 'the package faketime' },
    { name: 'rolling_deploy', track: 'fleet', strike: processes.rollingDeploy },
    { name: 'terminate_backends', track: 'fleet', strike: sessions.terminateBackends },
    { name: 'deadlock', track: 'fleet', strike: sessions.deadlock },
    { name: 'lock_timeout', track: 'fleet', strike: sessions.lockTimeout },
    { name: 'pause', track: 'fleet', strike: sessions.pause },
    { name: 'silent_database', track: 'fleet', strike: network.silentDatabase },
    { name: 'black_hole', track: 'fleet', strike: network.blackHole },
    { name: 'dns_gone', track: 'fleet', strike: network.dnsGone },
    { name: 'kill_brokers', track: 'fleet', strike: network.killBrokers },
    { name: 'long_writer', track: 'writer', strike: sessions.longWriter, settle: noWait },
    { name: 'postgres_crash', track: 'server', strike: postgres.crash },
    { name: 'disk_full', track: 'server', strike: postgres.diskFull, lacks: ({ disk }) => !disk && 'the right to mount a tmpfs' },
    { name: 'failover', track: 'server', strike: postgres.failover },
    { name: 'redis_restart', ...ofRedis, strike: network.redisRestart },
    { name: 'redis_flush', ...ofRedis, strike: network.redisFlush },
    { name: 'silent_redis', ...ofRedis, strike: network.silentRedis },
];

// list: "all", or names with commas between them. Throws if a name is unknown.
export function faultsNamed(list) {
    const known = ['all', ...faults.map((fault) => fault.name)];
    const names = list ? list.split(',') : [];
    const unknown = names.find((name) => !known.includes(name));
    if (unknown !== undefined) throw new RangeError(`there is no fault "${unknown}"; --faults takes ${known.join(', ')}`);
    return faults.filter((fault) => names.includes('all') || names.includes(fault.name));
}
