// Machines, each a network namespace, on one bridge without a way out. The test itself runs beside the bridge.
import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync, openSync, writeFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { until } from '../reconcile/clock.mjs';

export const SUBNET = '10.77.0.0/24';
export const HUB = '10.77.0.1'; // the test's own address
export const FILES = '/run/cluster'; // the user postgres may be unable to enter the checkout
export const PATIENCE_MS = 180_000;

const run = (program, args, input) => execFileSync(program, args, { input, encoding: 'utf8' });
const ip = (lines, ...flags) => run('ip', [...flags, '-batch', '-'], lines.join('\n') + '\n');
const nft = (command) => run('nft', [command]);

// Returns the text of a successful answer, or null.
export const ask = (url, init) => fetch(url, { ...init, signal: AbortSignal.timeout(60_000) })
    .then(async (response) => ({ text: await response.text(), ok: response.ok }))
    .then(({ text, ok }) => (ok ? text : null), () => null);

export class Network {
    #addresses = new Map();

    constructor() {
        if (Object.keys(networkInterfaces()).length > 0) {
            throw new Error('this is a real network: run the drills with dev/test --suite cluster');
        }
        // Without a fixed hardware address, the bridge would change its own as machines are added.
        ip(['link set lo up', 'link add name switch address 02:00:00:00:00:01 type bridge',
            `address add ${HUB}/24 dev switch`, 'link set switch up']);
        nft('add table bridge drills; add chain bridge drills cuts { type filter hook forward priority 0; }');
        mkdirSync(FILES);
        run('chown', ['postgres', FILES]);
    }

    // The first call makes the machine.
    address(machine) {
        if (!this.#addresses.has(machine)) {
            const number = this.#addresses.size + 2;
            const address = HUB.replace(/1$/, number);
            ip([`netns add ${machine}`, `link add name port${number} type veth peer name eth0 netns ${machine}`,
                `link set port${number} master switch up`]);
            ip(['link set lo up', `address add ${address}/24 dev eth0`, 'link set eth0 up'], '-netns', machine);
            this.#addresses.set(machine, address);
        }
        return this.#addresses.get(machine);
    }

    // The path and the arguments that run a command on that machine, in the same process.
    on(machine, ...command) {
        this.address(machine);
        return ['nsenter', [`--net=/run/netns/${machine}`, ...command]];
    }

    // Starts a server as the user postgres. With a configuration, the path of its file is the last argument.
    serve(machine, command, configuration) {
        const file = `${FILES}/${machine}.conf`;
        if (configuration) writeFileSync(file, `${configuration}\n`, { mode: 0o644 });
        const log = openSync(`${process.env.ROWBELL_TEST_LOGS}/${machine}.log`, 'a');
        const user = ['setpriv', '--reuid=postgres', '--regid=postgres', '--init-groups'];
        spawn(...this.on(machine, ...user, ...command, ...configuration ? [file] : []),
            { cwd: FILES, env: { ...process.env, HOME: FILES }, stdio: ['ignore', log, log] });
    }

    // Drops all packets between that machine and the others. Nobody is told.
    cut(machine, others) {
        const [one, rest] = [this.address(machine), `{ ${others.map((other) => this.address(other)).join(', ')} }`];
        nft(`add rule bridge drills cuts ip saddr ${one} ip daddr ${rest} counter drop`);
        nft(`add rule bridge drills cuts ip saddr ${rest} ip daddr ${one} counter drop`);
    }

    // How many packets the present cuts have dropped.
    dropped() {
        return [...nft('list chain bridge drills cuts').matchAll(/packets (\d+)/g)]
            .reduce((sum, [, packets]) => sum + Number(packets), 0);
    }

    heal() {
        nft('flush chain bridge drills cuts');
    }

    get machines() {
        return [...this.#addresses.keys()];
    }

    // SIGKILL for every process of the machine.
    crash(machine) {
        return until(`${machine} is dead`, PATIENCE_MS, () => {
            const pids = run('ip', ['netns', 'pids', machine]).match(/\d+/g) ?? [];
            for (const pid of pids) {
                try {
                    process.kill(Number(pid), 'SIGKILL');
                } catch (error) {
                    if (error.code !== 'ESRCH') throw error;
                }
            }
            return pids.length === 0;
        });
    }
}
