// The clock of PostgreSQL and of the programs, and the programs' turns. lockstep.c is the other end.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { openSync, readFileSync, readdirSync, writeSync } from 'node:fs';
import { setImmediate, setTimeout as sleep } from 'node:timers/promises';
import { given } from '../kafka/processes.mjs';

/** @typedef {{child: import('node:child_process').ChildProcess, turns: import('node:stream').Duplex}} Program */

const CLOCK = `${given('COUNTS')}/clock`;
const POSTMASTER = parseInt(readFileSync(`${given('DIRECTORY')}/pg/postmaster.pid`, 'utf8'));
const MOST_TURNS = 5000;

const clock = openSync(CLOCK, 'r+');
let nowMs = Number(readFileSync(CLOCK).readBigInt64LE());
/** @type {Program[]} */
const programs = [];
let inputs = 0;

/** The servers of this process call this for all that they get, so that the next turn finds their answers. */
export const noteInput = () => void inputs++;

/** Moves the clock on to the next multiple of this time. @param {number} ms */
export function advanceTo(ms) {
    nowMs += ms - (nowMs % ms);
    writeSync(clock, BigInt64Array.of(BigInt(nowMs)), 0, 8, 0);
}

/** @param {string} path @param {string[]} words */
export async function start(path, words) {
    const { NODE_PATH } = process.env; // and none of the developer's settings
    const env = { NODE_PATH, LD_PRELOAD: `${given('COUNTS')}/program.so`, COSTS_CLOCK: CLOCK, ROWBELL_LOG_LEVEL: 'warn' };
    const child = spawn(path, words, { env, stdio: ['ignore', 'inherit', 'inherit', 'pipe'] });
    const turns = /** @type {Program['turns']} */ (child.stdio[3]);
    child.on('exit', () => {
        if (!child.killed) throw new Error(`${path} has ended`);
    });
    programs.push({ child, turns });
    await once(turns, 'data');
}

export async function stopAll() {
    await Promise.all(programs.splice(0).map(({ child }) => child.kill('SIGKILL') && once(child, 'exit')));
}

/** How often each thread has gone to sleep, or nothing if one is awake. */
function sleeps() {
    try {
        const sessions = readFileSync(`/proc/${POSTMASTER}/task/${POSTMASTER}/children`, 'utf8').match(/\d+/g) ?? [];
        const threads = programs.flatMap(({ child }) => readdirSync(`/proc/${child.pid}/task`));
        let counts = '';
        for (const id of [...sessions.reverse(), POSTMASTER, ...threads]) {
            const status = readFileSync(`/proc/${id}/task/${id}/status`, 'utf8');
            if (!status.includes('State:\tS')) return;
            counts += status.slice(status.indexOf('voluntary_ctxt_switches'));
        }
        return counts;
    } catch (error) {
        if (!['ENOENT', 'ESRCH'].includes(/** @type {NodeJS.ErrnoException} */ (error).code ?? '')) throw error;
    }
}

/** Waits until all processes sleep. It looks twice, because one may wake another that it has passed. */
export async function quiet() {
    for (let counts, looks = 0; !(counts = sleeps()) || counts !== sleeps(); looks++) await sleep(1 + looks / 4);
    for (let before; before !== inputs;) {
        before = inputs;
        await setImmediate();
        await setImmediate();
    }
}

/** Gives turns until no program has anything to do. The first that has goes next, and each turn finds all answers to the last. */
export async function settle() {
    await quiet();
    for (let count = 0, next = 0; next < programs.length; count++) {
        if (count > MOST_TURNS) throw new Error('the programs do not come to rest');
        const { turns } = programs[next];
        turns.write('.');
        const [[hasWorked]] = await once(turns, 'data');
        next = hasWorked ? 0 : next + 1;
        if (hasWorked) await quiet();
    }
}
