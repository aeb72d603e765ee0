// See bench/all.sh. Each run is recorded when it ends. A failed run keeps its earlier record and does not stop the others.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { machineSeconds } from '../fleet/cpu.mjs';
import { renderDocs } from './docs.mjs';
import { RUNS } from './plan.mjs';
import { unfitRuns } from './records.mjs';
import { printTable } from './table.mjs';

const RESULTS = 'bench/results.json';
const SYSTEM_PACKAGES = ['redis-server', 'libcurl4-openssl-dev', 'openssl', 'nginx', 'libnginx-mod-nchan', 'pushpin'];

const flag = { type: 'boolean' };
const { values: options, positionals } = parseArgs({ options: { smoke: flag, docs: flag, list: flag, check: flag }, allowPositionals: true });
const root = fileURLToPath(new URL('../../', import.meta.url));
const target = options.smoke ? `${root}.rowbell/smoke/` : root;

const [, version] = /^\s*version: '(.*?)'/m.exec(readFileSync(`${root}meson.build`, 'utf8'));

const readJson = (path) => JSON.parse(readFileSync(path, 'utf8'));
const readResults = () => (existsSync(target + RESULTS) ? readJson(target + RESULTS) : {});
const outputOf = (program, ...args) => spawnSync(program, args, { cwd: root, encoding: 'utf8' }).stdout?.trim() ?? '';

function write(path, text) {
    mkdirSync(dirname(target + path), { recursive: true });
    writeFileSync(target + path, text);
}

function writeDocs() {
    for (const [path, text] of Object.entries(renderDocs(root, readResults()))) write(path, text);
}

function versions() {
    const system = outputOf('dpkg-query', '-W', '-f', '${source:Package} ${source:Upstream-Version}\n', ...SYSTEM_PACKAGES);
    const npm = ['bench', 'bench/sse'].flatMap((folder) => Object.entries(readJson(`${root}${folder}/package.json`).dependencies));
    const river = /river v(\S+)/.exec(readFileSync(`${root}bench/river/go.mod`, 'utf8'))[1];
    const centrifugo = /^centrifugo_version=v(\S+)/m.exec(readFileSync(`${root}bench/sse/servers.sh`, 'utf8'))[1];
    return [`Node ${process.versions.node}`, ...system.split('\n'), ...npm.map((entry) => entry.join(' ')), `River ${river}`,
        `Centrifugo ${centrifugo}`].join(', ');
}

// The last run's servers may still be ending.
async function busyCores() {
    await sleep(2000);
    const before = machineSeconds();
    await sleep(1000);
    return Number((machineSeconds() - before).toFixed(1));
}

// Returns the record of the run, or null if it failed.
async function measure(run) {
    const command = options.smoke ? `${run.command} ${run.smoke}` : run.command;
    console.log(`\n== dev/bench ${command}`);
    const record = {
        command,
        version,
        date: new Date().toISOString().slice(0, 10),
        commit: outputOf('git', 'rev-parse', '--short', 'HEAD'),
        busyCoresBefore: await busyCores(),
    };
    const startMs = Date.now();
    // timeout signals the whole process group, so that the benchmark stops its servers.
    const child = spawn('timeout', ['--verbose', '1h', `${root}dev/bench`, ...command.split(' ')],
        { stdio: ['ignore', 'pipe', 'inherit'] });
    const stop = () => child.kill();
    process.once('exit', stop);
    let output = '';
    child.stdout.setEncoding('utf8').on('data', (text) => {
        output += text;
        process.stdout.write(text);
    });
    const closed = once(child, 'close');
    const [status] = await once(child, 'exit');
    await Promise.race([closed, sleep(5000, null, { ref: false })]); // a leftover process may hold the pipe
    child.stdout.destroy();
    process.off('exit', stop);
    if (status !== 0) return null;
    const seconds = Math.round((Date.now() - startMs) / 1000);
    return { ...record, seconds, versions: versions(), output: output.trim().split('\n').map((line) => line.trimEnd()) };
}

async function runAll(names) {
    const failed = [];
    for (const name of names) {
        const record = await measure(RUNS[name]);
        if (record) write(RESULTS, `${JSON.stringify({ ...readResults(), [name]: record }, null, 1)}\n`);
        else failed.push(name);
    }
    writeDocs();
    console.log(`\n${names.length - failed.length} recorded in ${target}${RESULTS}, ${failed.length} failed`);
    if (failed.length > 0) {
        console.error(`error: some runs failed; repeat them with: dev/bench all ${failed.join(' ')}`);
        process.exitCode = 1;
    }
}

function check() {
    const unfit = unfitRuns(RUNS, readResults(), version);
    for (const { run, reason } of unfit) console.log(`failed: ${run}: ${reason}`);
    if (unfit.length > 0) {
        console.log(`on an idle machine, run: dev/bench all ${unfit.map(({ run }) => run).join(' ')}`);
        process.exitCode = 1;
    }
    console.log(`${Object.keys(RUNS).length - unfit.length} passed, ${unfit.length} failed, 0 skipped`);
}

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));
const unknown = positionals.find((name) => !Object.hasOwn(RUNS, name));
if (unknown) {
    console.error(`error: there is no run ${unknown}; dev/bench all --list shows them`);
    process.exitCode = 2;
} else if (options.list) {
    printTable(Object.entries(RUNS).map(([run, { command }]) => ({ run, command })));
} else if (options.check) {
    check();
} else if (options.docs) {
    writeDocs();
} else {
    await runAll(positionals.length > 0 ? positionals : Object.keys(RUNS));
}
