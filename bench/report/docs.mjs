// Puts the recorded figures into the docs, between <!-- bench:NAME --> and <!-- /bench -->.
import { readFileSync } from 'node:fs';
import { COLUMNS, HEADLINE, TABLES } from './figures.mjs';

/** @typedef {Record<string, {command: string, versions: string, output: string[]}>} Results */
/** @typedef {import('./figures.mjs').Figure} Figure */

const DOCUMENTS = ['README.md', 'docs/reference/performance.md'];
const SECTION = /(<!-- bench:(\w+) -->\n).*?(<!-- \/bench -->)/gs;

/** @type {(figures: Figure[], results: Results) => {run: string, what: string, result: string}[]} */
const recorded = (figures, results) => figures.filter(([run]) => results[run])
    .map(([run, what, ...cells]) => ({ run, what, result: cells.map((cell) => cell(results[run].output)).join(' | ') }));

/** @type {(results: Results, run: string) => string} */
const machineOf = (results, run) => results[run].output[0].replace(/, fsync.*| \(Debian.*?\)|\((R|TM)\)/g, '')
    .replace(/(\d+) kB/, (_, kb) => `${Math.round(kb / 2 ** 20)} GiB`);

/** @type {(figures: Figure[], results: Results, columns?: string[]) => string} */
function table(figures, results, columns = ['result']) {
    const rows = recorded(figures, results).map(({ run, what, result }) => `| ${what} | ${result} | \`${run}\` |`);
    return [`| what | ${columns.join(' | ')} | run |`, `|---|${'---:|'.repeat(columns.length)}---|`, ...rows].join('\n');
}

/** @param {Results} results */
function headline(results) {
    const figures = recorded(HEADLINE, results);
    const cores = figures.length > 0 ? ` on ${/\d+ cores/.exec(machineOf(results, figures[0].run))}` : '';
    return `[Measured](docs/reference/performance.md)${cores}, PostgreSQL included:\n\n`
        + figures.map(({ what, result }) => `- ${result} ${what}`).join('\n');
}

/** @param {Results} results */
function machines(results) {
    const runs = [...new Set(Object.values(TABLES).flat().map(([run]) => run))].filter((run) => results[run]);
    const [main, ...others] = new Set(runs.map((run) => machineOf(results, run)));
    if (!main) return 'No run is recorded.';
    const exceptions = others.map((machine) => {
        const names = runs.filter((run) => machineOf(results, run) === machine).map((run) => `\`${run}\``);
        return `- Machine of ${names.join(', ')}: ${machine}.`;
    });
    // Only a run that needs a peer installs it, so the longest list is the whole one.
    const [software] = runs.map((run) => results[run].versions).sort((a, b) => b.length - a.length);
    return [`- Machine: ${main}.`, ...exceptions, `- Software: ${software}.`].join('\n');
}

/**
 * The text of each document by its path. Paths are relative to `root`, which ends with a slash.
 * @param {string} root
 * @param {Results} results
 */
export function renderDocs(root, results) {
    /** @param {string} name */
    const section = (name) => {
        if (name === 'headline') return headline(results);
        if (name === 'machines') return machines(results);
        if (!TABLES[name]) throw new Error(`there is no section bench:${name}; bench/report/figures.mjs has the tables`);
        return table(TABLES[name], results, COLUMNS[name]);
    };
    return Object.fromEntries(DOCUMENTS.map((path) => [path,
        readFileSync(root + path, 'utf8').replace(SECTION, (_, opening, name, closing) => `${opening}\n${section(name)}\n\n${closing}`)]));
}
