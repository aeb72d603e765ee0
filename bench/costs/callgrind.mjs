// What PostgreSQL's sessions do meanwhile, from the profiles that callgrind writes.
import assert from 'node:assert/strict';
import { readFileSync, readdirSync, renameSync } from 'node:fs';
import { given } from '../kafka/processes.mjs';
import { sum } from '../report/table.mjs';
import { quiet } from './lockstep.mjs';

/** @typedef {{pid: number, stage: string}} Backend */

/** @type {(sessions: Backend[], signal: NodeJS.Signals) => Promise<void>} */
async function tell(sessions, signal) {
    await quiet();
    for (const { pid } of sessions) process.kill(pid, signal);
    await quiet();
}

/** @param {Backend[]} sessions */
export const beginCounting = (sessions) => tell(sessions, 'SIGWINCH');

/** @param {Backend[]} sessions @param {string} label begins the names under which the profiles are kept */
export async function readCounts(sessions, label) {
    await tell(sessions, 'SIGVTALRM');
    const files = readdirSync(given('COUNTS'));
    return sessions.map(({ pid, stage }) => {
        const file = files.find((name) => name.startsWith(`${pid}.`)), kept = `${given('COUNTS')}/${label}-${stage}-${pid}.callgrind`;
        assert.ok(file, `a session of the stage ${stage} has written no profile`);
        renameSync(`${given('COUNTS')}/${file}`, kept);
        const profile = readFileSync(kept, 'latin1');
        /** @param {RegExp} pattern */
        const total = (pattern) => sum([...profile.matchAll(pattern)].map(([, number]) => Number(number)));
        return {
            stage,
            instructions: total(/^totals: (\d+)/gm),
            statements: total(/^cfn=ExecutorStart\ncalls=(\d+)/gm),
            rows: total(/^cfn=heap_(?:insert|update|delete)\ncalls=(\d+)/gm),
            wal: total(/^desc: Trigger: .*wal=(\d+)/gm),
        };
    });
}
