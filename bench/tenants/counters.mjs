// What a system has used: microseconds of CPU time, and bytes of WAL.
import { mean, sum } from '../report/table.mjs';
import { admin, backends, endedSeconds, preciseSeconds } from './server.mjs';

/** @typedef {Record<string, number>} Figures */

/** Running totals. @param {{processes: {pid?: number}[]}} system */
export async function counters(system) {
    const sessions = await backends();
    /** @param {RegExp} name */
    const us = (name) => 1e6 * sum(sessions.filter((session) => name.test(session.name)).map(preciseSeconds));
    const [{ wal }] = await admin.sql(`select (pg_current_wal_insert_lsn() - '0/0')::float8 as wal`);
    return {
        postgres: us(/^/) + 1e6 * endedSeconds(),
        writer: us(/^writer/),
        relay: us(/^rowbell-relay/),
        dispatcher: us(/^rowbell-dispatcher/),
        processes: 1e6 * sum(system.processes.map(preciseSeconds)),
        wal,
    };
}

/** @type {(before: Figures, after: Figures, divisor: number) => Figures} */
export const growth = (before, after, divisor) =>
    Object.fromEntries(Object.keys(after).map((name) => [name, (after[name] - before[name]) / divisor]));

/** @type {(rows: Figures[]) => Figures} */
export const means = (rows) =>
    Object.fromEntries(Object.keys(rows[0]).map((name) => [name, mean(rows.map((it) => it[name]))]));
