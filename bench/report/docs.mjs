// Makes the figures in the docs from the results: the text between <!-- bench:NAME --> and <!-- /bench -->, and the plots.
import { readFileSync } from 'node:fs';
import { RATIOS, RUNS } from './plan.mjs';
import { barChart, lineCharts } from './plot.mjs';
import { format, markdown, parseTable } from './table.mjs';

const DOCUMENTS = ['README.md', 'docs/performance.md', 'docs/scaling.md'];
const SECTION = /(<!-- bench:(\w+) -->\n).*?(<!-- \/bench -->)/gs;

function ratiosOf(results) {
    const lines = Object.values(results).flatMap((record) => record.output);
    const matches = lines.map((line) => /^ratio (\w+) ([\d.]+)/.exec(line)).filter(Boolean);
    return Object.fromEntries(matches.map(([, name, value]) => [name, Number(value)]));
}

function verdict(value, { min, max }) {
    if (!min && !max) return '';
    const target = min ? `≥ ${min}` : `≤ ${max}`;
    return value < min || value > max ? `${target}, **missed**` : target;
}

// The main ratios and their targets, as a Markdown table.
export function summary(results) {
    const ratios = ratiosOf(results);
    return markdown(Object.entries(RATIOS).map(([name, ratio]) => ({
        ratio: `\`${name}\``,
        measured: ratios[name] ?? 'not recorded',
        target: verdict(ratios[name], ratio),
        meaning: ratio.meaning,
    })));
}

function headline(results) {
    const ratios = ratiosOf(results);
    const path = results.path && parseTable(results.path.output, 'replicas')[0];
    const figures = [
        [path?.['events/s'], '**# events/s** from commit to 3 webhooks and 10 of 1,000 streams each'],
        [Math.round(100 * ratios.write_path_4), 'four writers keep **# %** of their commit rate with capture'],
        [ratios.webhook_vs_graphile_0ms, '**#×** the webhook rate of graphile-worker'],
        [ratios.sse_latency_p50, 'commit to stream in **#×** the time of a bare NOTIFY'],
        [ratios.sse_idle_kib, '**# KiB** of gateway memory per idle stream'],
    ].filter(([value]) => value).map(([value, words]) => words.replace('#', format(value)));
    if (figures.length === 0) return 'See the [benchmarks](docs/performance.md).';
    const [cores] = /\d+ cores/.exec(machines(results));
    return `[Measured](docs/performance.md) on ${cores}, PostgreSQL included:\n${figures.join(';\n')}.`;
}

function machines(results) {
    const lines = Object.values(results).flatMap((record) => [record.output[0].replace(/, fsync.*/, ''), record.versions]);
    return [...new Set(lines)].map((line) => `- ${line}`).join('\n');
}

function peers(results, plot) {
    const ratios = ratiosOf(results);
    const bars = Object.entries(RATIOS).map(([name, { peer }]) => ({ label: peer, value: ratios[name] }))
        .filter((bar) => bar.label && bar.value);
    return bars.length > 0 && plot(barChart, "Rowbell's rate divided by the other system's (the line is 1)", bars, 1);
}

// [{label, value}] from the first column of figures in a run's cost table.
function costsOf(record) {
    return parseTable(record.output, 'per event').map(Object.values).map(([label, value]) => ({ label, value }));
}

function path(results, plot) {
    if (!results.path) return null;
    const costs = costsOf(results.path);
    const bars = costs.slice(0, costs.findIndex(({ label }) => label.startsWith('total')))
        .map(({ label, value }) => ({ label: label.replace(' (µs)', ''), value }));
    const image = plot(barChart, 'CPU per event at the limit, one replica of each process (µs)', bars);
    return `${markdown(parseTable(results.path.output, 'replicas'))}\n\n${image}`;
}

function soak(results, plot) {
    if (!results.soak) return null;
    const rows = parseTable(results.soak.output, 'minute');
    const panels = [['CPU µs/event'], ['webhook p99 ms', 'stream p99 ms'], ['tables MiB', 'indexes MiB']];
    return `${plot(lineCharts, 'A steady load, after the warm-up', rows, 'minute', panels)}\n\n${markdown(rows)}`;
}

function costs(results) {
    const rows = [];
    for (const [run, firstColumn] of [['path', 'replicas'], ['soak', 'minute']].filter(([name]) => results[name])) {
        const rate = parseTable(results[run].output, firstColumn)[0]['events/s'];
        costsOf(results[run]).forEach(({ label, value }, i) => {
            rows[i] = { 'per event': label, ...rows[i], [`\`${run}\`, ${format(rate)} events/s`]: value };
        });
    }
    return rows.length > 0 && markdown(rows);
}

function rounds(results) {
    return Object.keys(RUNS).map((name) => results[name]).filter(Boolean).map((record) => [
        `<details><summary><code>dev/bench ${record.command}</code></summary>\n`,
        `${record.date}, commit ${record.commit}, ${record.seconds} s. Cores busy with other work at the start: ${record.busyCoresBefore}.\n`,
        '```text',
        ...record.output,
        '```\n',
        '</details>',
    ].join('\n')).join('\n');
}

const SECTIONS = { headline, summary, machines, peers, path, soak, costs, rounds };

// Returns {path: text} for the documents and their plots. Paths are relative to `root`, which ends with a slash.
export function renderDocs(root, results) {
    const files = {};
    for (const document of DOCUMENTS) {
        files[document] = readFileSync(root + document, 'utf8').replace(SECTION, (_, opening, name, closing) => {
            const plot = (chart, title, ...args) => {
                files[`docs/plots/${name}.svg`] = chart(title, ...args);
                return `![${title}](plots/${name}.svg)`;
            };
            return `${opening}\n${SECTIONS[name](results, plot) || 'No run is recorded.'}\n\n${closing}`;
        });
    }
    return files;
}
