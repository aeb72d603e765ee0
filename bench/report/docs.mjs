// Puts the recorded figures into the docs, between <!-- bench:NAME --> and <!-- /bench -->, and draws the charts.
import { readFileSync } from 'node:fs';
import { endpointsChart, paceChart, peersChart } from './charts.mjs';
import { COLUMNS, ENDPOINTS, TABLES, costsByEndpoints, costsByPace, peerRatios } from './figures.mjs';
import { machineOf } from './records.mjs';
import { allLoads, headline } from './uses.mjs';

/** @typedef {import('./records.mjs').Results} Results */

const DOCUMENTS = ['README.md', 'docs/reference/performance.md'];
const SECTION = /(<!-- bench:(\w+) -->\n).*?(<!-- \/bench -->)/gs;

/** @type {(name: string, results: Results) => string} */
function table(name, results) {
    const columns = COLUMNS[name] ?? ['result'];
    const rows = [
        ['what', ...columns, 'run'],
        ...TABLES[name].filter(([run]) => results[run])
            .map(([run, what, ...cells]) => [what, ...cells.map((cell) => cell(results[run].output)), `\`${run}\``]),
    ];
    const [heading, ...body] = rows.map((row) => `| ${row.join(' | ')} |`);
    return [heading, `|---|${'---:|'.repeat(columns.length)}---|`, ...body].join('\n');
}

/** A release has one version and one machine (records.mjs). Between releases, each exception is named. @param {Results} results */
function machines(results) {
    const runs = Object.keys(results);
    if (runs.length === 0) return 'No run is recorded.';
    /** @param {string} run */
    const setting = (run) => `Rowbell ${results[run].version} on ${machineOf(results[run])}`;
    const [main, ...others] = new Set(runs.map(setting));
    const exceptions = others.map((other) => `- ${runs.filter((run) => setting(run) === other).map((run) => `\`${run}\``).join(', ')}: ${other}.`);
    // Only a run that needs a peer installs it, so no single list need be the whole one.
    const software = [...new Set(runs.flatMap((run) => results[run].versions.split(', ')))].sort(new Intl.Collator('en').compare).join(', ');
    return [`- ${main}.`, ...exceptions, `- Other software: ${software}.`].join('\n');
}

/**
 * The text of each document and chart by its path. Paths are relative to `root`, which ends with a slash.
 * @param {string} root
 * @param {Results} results
 */
export function renderDocs(root, results) {
    /** @param {string} name */
    const section = (name) => {
        if (name === 'machines') return machines(results);
        if (name === 'headline') return headline(results);
        if (name === 'uses') return allLoads(results);
        if (!TABLES[name]) throw new Error(`there is no section bench:${name}; bench/report/figures.mjs has the tables`);
        return table(name, results);
    };
    const files = Object.fromEntries(DOCUMENTS.map((path) => [path,
        readFileSync(root + path, 'utf8').replace(SECTION, (_, opening, name, closing) => `${opening}\n${section(name)}\n\n${closing}`)]));
    files['docs/images/peers.svg'] = peersChart(peerRatios(results));
    if (results.tenants) files['docs/images/endpoints.svg'] = endpointsChart(ENDPOINTS, costsByEndpoints(results.tenants.output));
    if (results.pace) files['docs/images/pace.svg'] = paceChart(costsByPace(results.pace.output));
    return files;
}
