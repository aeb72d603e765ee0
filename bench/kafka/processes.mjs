// The processes that the benchmark starts, and their memory.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { openSync, readFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';

/** @typedef {import('node:child_process').ChildProcess} Child */

/** What bench/kafka.sh has prepared. @param {string} name */
export const given = (name) => process.env[`BENCH_${name}`] ?? '';

/** @type {Set<Child>} */
const running = new Set();
process.on('exit', () => running.forEach((child) => child.kill('SIGKILL')));
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(130));

/**
 * The benchmark fails if the process ends by itself.
 * @param {string} name
 * @param {string} program
 * @param {string[]} words
 */
export function start(name, program, words) {
    const log = `${given('DIRECTORY')}/${name}.log`;
    const file = openSync(log, 'a');
    const env = { ...process.env, ROWBELL_ALLOW_CUSTOMER_EGRESS: '127.0.0.1' }; // older builds would refuse the flag
    const child = spawn(program, words, { env, stdio: ['ignore', file, file] });
    running.add(child);
    child.on('exit', () => {
        if (running.has(child)) throw new Error(`${name} has ended:\n${readFileSync(log, 'utf8').slice(-3000)}`);
    });
    return child;
}

/** @param {Child} child */
export async function stop(child) {
    running.delete(child);
    child.kill();
    await once(child, 'exit');
}

/**
 * @param {number | undefined} pid
 * @param {'VmHWM' | 'RssAnon'} field the peak of all resident memory, or what is resident now and not shared
 */
export function mebibytes(pid, field) {
    try {
        return Number(readFileSync(`/proc/${pid}/status`, 'utf8').match(`${field}:\\s*(\\d+)`)?.[1] ?? 0) / 1024;
    } catch {
        return 0; // it has ended
    }
}

/**
 * @param {string} what
 * @param {() => Promise<unknown>} check
 */
export async function until(what, check) {
    const end = Date.now() + 900_000;
    while (!(await check())) {
        if (Date.now() > end) throw new Error(`gave up waiting until ${what}`);
        await setTimeout(250);
    }
}
