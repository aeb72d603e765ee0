// What is shipped: its size, its types, and what the package says of itself.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { checkPackage, createPackageFromTarballData } from '@arethetypeswrong/core';
import esbuild from 'esbuild';
import { publint } from 'publint';

const client = new URL('../../client/', import.meta.url).pathname;
const compiler = new URL('../node_modules/typescript-7/bin/tsc', import.meta.url).pathname;
const manifest = JSON.parse(readFileSync(`${client}package.json`, 'utf8'));

test('rowbell.js is under 4.5 kB, minified and gzipped', (t) => {
    const { code } = esbuild.transformSync(readFileSync(`${client}rowbell.js`, 'utf8'), {
        minify: true,
        format: 'esm',
        target: 'es2022',
    });
    const size = gzipSync(code, { level: 9 }).length;
    t.diagnostic(`rowbell.js: ${size} bytes minified and gzipped, ${code.length} minified`);
    assert.ok(size < 4500, `${size} bytes`);
    assert.ok(size > 500 && /export\s*\{.*connect/.test(code));
});

test('the package needs no other, and holds each file that it names', () => {
    for (const kind of ['dependencies', 'optionalDependencies']) assert.equal(manifest[kind], undefined);
    assert.deepEqual(Object.keys(manifest.peerDependencies), ['@opentelemetry/api', 'pg', 'react']);
    assert.deepEqual(manifest.peerDependenciesMeta, { '@opentelemetry/api': { optional: true }, pg: { optional: true }, react: { optional: true } });
    const named = Object.values(manifest.exports).flatMap(Object.values);
    for (const path of [...named, ...manifest.files]) assert.ok(existsSync(client + path), path);
    for (const path of named) assert.ok(manifest.files.includes(path.slice(2)), path);
    for (const path of manifest.files.filter((file) => file.endsWith('.js')).map((file) => `./${file}`)) {
        for (const [, from] of readFileSync(client + path, 'utf8').matchAll(/^import .* from "(.*)";$/gm)) {
            if (path === './react.js' && from === 'react') continue;
            if (/^.\/(worker|context)/.test(path) && from.startsWith('node:')) continue;
            assert.ok(from.startsWith('./') && manifest.files.includes(from.slice(2)), from);
        }
    }
});

test('the entry points for browsers bundle without the worker and without Node', () => {
    const entryPoints = Object.entries(manifest.exports).filter(([name]) => !['./worker', './context'].includes(name)).map(([, files]) => client + files.default);
    const options = { entryPoints, bundle: true, platform: 'browser', external: ['react'], write: false, outdir: 'unused', metafile: true };
    const inputs = Object.keys(esbuild.buildSync(options).metafile.inputs).map((path) => path.split('/').at(-1));
    assert.deepEqual(inputs.sort(), ['react.js', 'rowbell.js', 'rows.js', 'tanstack.js']);
});

test('the types are what the code is', async () => {
    const directory = mkdtempSync(`${tmpdir()}/rowbell-types-`);
    const compile = (text) => {
        writeFileSync(`${directory}/page.ts`, text);
        const flags = ['--noEmit', '--strict', '--target', 'es2022', '--module', 'esnext', '--moduleResolution', 'bundler'];
        try {
            execFileSync(process.execPath, [compiler, ...flags, '--lib', 'es2022,dom', 'page.ts'], { cwd: directory });
        } catch (error) {
            return String(error.stdout);
        }
        return '';
    };
    const begin = `
        import { connect, refresher, rowKey, type Change, type KeysByTable } from '${client}rowbell.js';
        import { useRow, useRowbell } from '${client}react.js';
        import { connectRows } from '${client}rows.js';
        import { connectQueryClient, queryClientOptions } from '${client}tanstack.js';
        import { QueryClient } from '${new URL('../node_modules/@tanstack/query-core/build/modern/index.js', import.meta.url).pathname}';
        const keysByTable = { posts: (key: string) => [['posts', key]], authors: [['authors']] } satisfies KeysByTable;
    `;
    assert.equal(
        compile(`${begin}
            const bell = connect('/events', { keysByTable, invalidate: (keys) => console.log(keys.length), share: false });
            await bell.ready;
            const refresh = refresher(async () => {});
            connect('/events', { onReady: refresh, onChange: refresh, invalidateAll: refresh });
            useRow(connectRows((subjects) => '/events?' + subjects.length), 'posts/p1', (reason) => reason === 'changed');
            connectRows('/events', { share: 'ada', onBehind: (seconds) => seconds > bell.behindSeconds, onLive: (is) => is === bell.isLive });
            useRowbell('/events', { withCredentials: true, onBehind: console.log }).behindSeconds.toFixed();
            const op: Change['op'] = 'update';
            connect(async () => '/events', { onReset: (reason) => console.log(reason, op, bell.state, rowKey('a', 1)) });
            connectQueryClient(new QueryClient(), '/events', { keysByTable, tables: ['posts'] }).close();
            useRowbell(null, queryClientOptions(new QueryClient(), { onError: (error) => error.reason === 'cors' })).error?.reason;
        `),
        '',
    );
    assert.match(compile(`${begin} connect('/events', { tabels: ['posts'] });`), /'tabels' does not exist/);
    assert.match(compile(`${begin} connect('/events').state = 'open';`), /read-only/);

    for (const name of ['rowbell', 'worker']) {
        const exported = await import(`${client}${name}.js`);
        const declared = [...readFileSync(`${client}${name}.d.ts`, 'utf8').matchAll(/^export (?:function|class) (\w+)/gm)].map((m) => m[1]);
        assert.deepEqual(Object.keys(exported).sort(), declared.sort());
    }
    rmSync(directory, { recursive: true });
});

// Each @ts-expect-error fails if that part has no types.
const WORKER = `
    import pg from 'pg';
    import { PermanentError, Postpone, startWorker, type Job } from 'rowbell/worker';
    export async function unused(pool: pg.Pool) {
        const worker = startWorker<{ paid: { cents: bigint | number } }>(pool, 'w', {
            async paid({ data, signal, transaction }) {
                const count: number | null = await transaction(async (client) => (await client.query('select $1', [data.cents])).rowCount);
                // @ts-expect-error
                return [count, signal.aborted, data.euros];
            },
        }, { concurrency: 2, onError: (error, job) => console.log(error, job?.id) });
        await worker.stop({ graceMs: 0 });
        startWorker(pool, 'w', { a: (job) => job.data.anything, '*': (job: Job<{ n: number }>) => job.data.n });
        // @ts-expect-error
        startWorker<{ paid: null; sent: null }>(pool, 'w', { paid() {} });
        // @ts-expect-error
        startWorker(new pg.Client(), 'w', { '*'() {} });
        // @ts-expect-error
        startWorker(pool, 'w', { '*'() {} }, { concurency: 2 });
    }
    console.log(typeof startWorker, new Postpone(5).delayMs, new PermanentError('no') instanceof Error);`;

test('the packed package passes publint and attw, and is inert on a server', async (t) => {
    const directory = mkdtempSync(`${tmpdir()}/rowbell-pack-`);
    t.after(() => rmSync(directory, { recursive: true }));
    const run = (program, ...flags) => execFileSync(program, flags, { cwd: directory, encoding: 'utf8', timeout: 120_000 }).trim();
    const name = run('npm', 'pack', '--silent', '--offline', '--cache', `${directory}/cache`, client);
    const tarball = new Uint8Array(readFileSync(`${directory}/${name}`));

    assert.deepEqual((await publint({ pack: { tarball: tarball.buffer }, level: 'warning' })).messages, []);
    const { problems } = await checkPackage(createPackageFromTarballData(tarball));
    // The package is ESM only, so require() and resolvers that ignore "exports" are not supported.
    assert.deepEqual(problems.filter(({ resolutionKind }) => !['node10', 'node16-cjs'].includes(resolutionKind)), []);

    const installed = `${directory}/node_modules/rowbell`;
    mkdirSync(installed, { recursive: true });
    run('tar', '-xzf', name, '--strip-components=1', '-C', installed);
    assert.equal(readFileSync(`${installed}/LICENSE`, 'utf8'), readFileSync(`${client}../LICENSE`, 'utf8'));
    for (const peer of ['react', 'react-dom']) symlinkSync(`${client}../tests/node_modules/${peer}`, `${directory}/node_modules/${peer}`);

    for (const peer of ['pg', '@types']) symlinkSync(`${client}../tests/node_modules/${peer}`, `${directory}/node_modules/${peer}`);
    writeFileSync(`${directory}/worker.mts`, WORKER);
    run(process.execPath, compiler, '--strict', '--module', 'nodenext', '--types', 'node', 'worker.mts');
    assert.equal(run(process.execPath, 'worker.mjs'), 'function 5 true');

    const render = `
        import { createElement } from 'react';
        import { renderToString } from 'react-dom/server';
        import { connect } from 'rowbell';
        import { useRowbell } from 'rowbell/react';
        import { connectQueryClient } from 'rowbell/tanstack';
        import { connectRows } from 'rowbell/rows';
        const forbidden = function () { process.exit(1); };
        globalThis.setTimeout = forbidden;
        await connectQueryClient({}, '/events').ready;
        globalThis.EventSource = forbidden; // some server runtimes have one
        for (const url of ['/events', 'https://gateway.example/events', forbidden]) await connect(url).ready;
        connectRows('/events').watch('posts/p1', forbidden)();
        console.log(renderToString(createElement(() => useRowbell('/events').state)));`;
    assert.equal(run(process.execPath, '--input-type=module', '-e', render), 'connecting');
});
