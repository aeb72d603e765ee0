// Sessions of the benchmark's PostgreSQL, and its CPU time.
import { readFileSync, readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { processSeconds } from '../fleet/cpu.mjs';
import { given } from '../kafka/processes.mjs';
import { sum } from '../report/table.mjs';

/**
 * @typedef {object} Session A statement with a name is prepared.
 * @property {(text: string, values?: unknown[], name?: string) => Promise<Record<string, any>[]>} sql
 * @property {() => Promise<void>} end
 * @typedef {{pid: number, database: string | null, name: string}} Backend
 */

const pg = createRequire(import.meta.url)('pg'); // it comes without types
const OBSERVER = 'observer';

/** @param {string} database */
export const urlOf = (database) => `${given('POSTGRES')}/${database}`;

/**
 * @param {string} database
 * @param {string} name of the application. An observer's CPU time is not counted.
 * @returns {Promise<Session>}
 */
export async function connect(database, name = OBSERVER) {
    const client = new pg.Client({ connectionString: urlOf(database), application_name: name });
    await client.connect();
    return {
        sql: async (text, values, name) => (await client.query({ text, values, name })).rows,
        end: () => client.end(),
    };
}

export const admin = await connect('postgres');

/** The processes of PostgreSQL, including those in the background. */
export const backends = async () => /** @type {Backend[]} */ (await admin.sql(
    'select pid, datname as database, application_name as name from pg_stat_activity where application_name <> $1',
    [OBSERVER]));

/**
 * The CPU seconds of a process's threads; 0 if it has ended. The ticks of processSeconds are too coarse for idle ones.
 * @param {{pid?: number}} process
 */
export function preciseSeconds({ pid }) {
    try {
        const threads = readdirSync(`/proc/${pid}/task`);
        return sum(threads.map((id) => parseInt(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8')))) / 1e9;
    } catch (error) {
        if (['ENOENT', 'ESRCH'].includes(/** @type {NodeJS.ErrnoException} */ (error).code ?? '')) return 0;
        throw error;
    }
}

/** The CPU seconds of the postmaster and of all sessions that have ended. */
export const endedSeconds = () =>
    processSeconds(parseInt(readFileSync(`${given('DIRECTORY')}/pg/postmaster.pid`, 'utf8')));
