// The records of bench/results.json, and what a release demands of them.

/**
 * @typedef {object} Run
 * @property {string} command the arguments of dev/bench
 * @property {string} version of Rowbell
 * @property {number} busyCoresBefore
 * @property {string} versions of other software
 * @property {string[]} output Its first line describes the machine.
 * @typedef {Record<string, Run>} Results
 */

const IDLE_CORES = 0.2;

/** @param {Run} record */
export const machineOf = (record) => record.output[0].replace(/, fsync.*| \(Debian.*?\)|\((R|TM)\)/g, '')
    .replace(/(\d+) kB/, (_, kb) => `${Math.round(kb / 2 ** 20)} GiB`);

/**
 * Lists the runs whose figures a release must not print, with the reason. The first recorded run decides the machine.
 * @param {Record<string, {command: string}>} plan
 * @param {Results} results
 * @param {string} version
 * @returns {{run: string, reason: string}[]}
 */
export function unfitRuns(plan, results, version) {
    const [first] = Object.keys(plan).filter((run) => results[run]);
    /** @type {(record: Run | undefined, command: string) => string} */
    const reasonOf = (record, command) => {
        if (!record) return 'it is not recorded';
        if (record.version !== version) return `it measured Rowbell ${record.version}, not ${version}`;
        if (record.command !== command) return `its command was "${record.command}", not "${command}"`;
        if (record.busyCoresBefore > IDLE_CORES) return `${record.busyCoresBefore} cores were busy before it`;
        return machineOf(record) === machineOf(results[first]) ? '' : `it ran on another machine than ${first}`;
    };
    return Object.entries(plan).map(([run, { command }]) => ({ run, reason: reasonOf(results[run], command) }))
        .filter(({ reason }) => reason);
}
