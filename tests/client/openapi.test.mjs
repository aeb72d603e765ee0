// What a gateway serves as /openapi.json, checked by Redocly's linter and against a running gateway.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import Ajv from 'ajv/dist/2020.js';
import openapiTS, { astToString } from 'openapi-typescript';
import { daemonStart, databaseMake, everythingStop, listenPort, psql } from '../support/harness.mjs';

const modules = new URL('../node_modules/', import.meta.url).pathname;
const cli = `${modules}@redocly/cli/bin/cli.js`;
const description = new URL('../../gateway/openapi.json', import.meta.url).pathname;

test('/openapi.json is valid, and nothing in it is warned of', { skip: !existsSync(cli) && 'npm @redocly/cli is not installed' }, () => {
    const { status, stdout, stderr } = spawnSync(process.execPath, [cli, 'lint', '--format', 'json', description], {
        encoding: 'utf8',
        env: { PATH: process.env.PATH, REDOCLY_TELEMETRY: 'off', REDOCLY_SUPPRESS_UPDATE_NOTICE: 'true', CI: 'true' },
    });
    assert.equal(status, 0, stderr);
    assert.deepEqual(JSON.parse(stdout).totals, { errors: 0, warnings: 0, ignored: 0 }, stdout);
});

// A typed client that is generated from the description. TypeScript checks each call against it.
const CLIENT = `
    import createClient from '${modules}openapi-fetch/dist/index.mjs';
    import type { paths } from './api';
    export default (baseUrl: string, headers: Record<string, string>) => {
        const { GET } = createClient<paths>({ baseUrl, headers });
        return {
            receipt: (token: string, wait: string) => GET('/receipts/{token}', { params: { path: { token }, query: { wait } } }),
            events: (last_event_id?: string) =>
                GET('/events', { params: { query: { table: ['posts', 'other'], ping: '1', last_event_id } }, parseAs: 'stream' }),
            // @ts-expect-error: not a parameter
            misspelled: () => GET('/events', { params: { query: { tables: 'posts' } } }),
        };
    };`;

async function clientGenerate(api, directory) {
    writeFileSync(`${directory}/api.d.ts`, astToString(await openapiTS(structuredClone(api))));
    writeFileSync(`${directory}/client.mts`, CLIENT);
    const flags = ['--strict', '--skipLibCheck', '--target', 'es2022', '--module', 'esnext', '--moduleResolution', 'bundler'];
    const { status, stdout } = spawnSync(process.execPath, [`${modules}typescript-7/bin/tsc`, ...flags, 'client.mts'], { cwd: directory });
    assert.equal(status, 0, String(stdout));
    return (await import(`${directory}/client.mjs`)).default;
}

// Returns the fields of the named events up to the first that is no bookmark, or nothing if the stream ends first.
async function firstEvents(stream) {
    let text = '';
    for await (const piece of stream.pipeThrough(new TextDecoderStream())) {
        text += piece;
        const blocks = text.split('\n\n').slice(0, -1).filter((lines) => /^event: /m.test(lines));
        const events = blocks.map((block) => Object.fromEntries([...block.matchAll(/^(\w+): (.*)$/gm)].map((match) => match.slice(1))));
        const last = events.findIndex(({ event }) => event !== 'bookmark');
        if (last >= 0) return events.slice(0, last + 1);
    }
    return [];
}

test('/openapi.json matches what a live gateway answers to a generated client', { timeout: 300_000 }, async (t) => {
    const directory = mkdtempSync(`${tmpdir()}/rowbell-openapi-`);
    t.after(() => rmSync(directory, { recursive: true }));
    t.after(everythingStop);
    const api = JSON.parse(readFileSync(description, 'utf8'));
    const clientOf = await clientGenerate(api, directory);
    await databaseMake();
    daemonStart('relay');
    daemonStart('dispatcher');
    const flags = ['--listen', '127.0.0.1:0', '--auth', 'header', '--trusted-peer', '127.0.0.1/32', '--unscoped', 'deliver'];
    const gateway = `http://127.0.0.1:${await listenPort(daemonStart('gateway', ...flags))}`;
    assert.deepEqual(await (await fetch(`${gateway}/openapi.json`)).json(), api);
    const client = clientOf(gateway, { 'X-Rowbell-Scopes': 'acme' });
    const anonymous = clientOf(gateway, {});

    const ajv = new Ajv({ strict: false });
    const conforms = (schema, value) =>
        assert.ok(ajv.validate({ ...schema, components: api.components }, value), `${JSON.stringify(value)}: ${ajv.errorsText()}`);
    // Checks the status, headers, media type and body of a response, and returns the body.
    async function check(path, status, request) {
        const { response, data, error } = await request;
        assert.equal(response.status, status);
        let described = api.paths[path].get.responses[status];
        if (described.$ref) described = api.components.responses[described.$ref.split('/').at(-1)];
        for (const [name, { schema }] of Object.entries(described.headers ?? {})) conforms(schema, response.headers.get(name));
        const body = data instanceof ReadableStream ? await firstEvents(data) : (data ?? error);
        conforms(described.content[response.headers.get('content-type').split(';')[0]].schema, body);
        return body;
    }
    // A gateway that is not ready yet closes the stream without an event.
    async function event(schema, position) {
        for (;;) {
            const first = (await check('/events', 200, client.events(position))).at(-1);
            if (!first) continue;
            conforms(schema, first);
            conforms(schema.properties.data.contentSchema, JSON.parse(first.data));
            return first;
        }
    }

    const { PingEvent, ChangeEvent, ResetEvent } = api.components.schemas;
    const { id } = await event(PingEvent);
    const token = (await psql(`begin; update posts set title = 'new'; select rowbell.receipt(); commit`)).trim();
    await event(ChangeEvent, id);
    for (const position of ['1', 'x', '9000000000000000']) await event(ResetEvent, position);
    await check('/events', 400, client.misspelled());
    await check('/events', 401, anonymous.events());

    const receipts = '/receipts/{token}';
    conforms(api.paths[receipts].get.parameters.find(({ name }) => name === 'token').schema, token);
    const receipt = await check(receipts, 200, client.receipt(token, '30s'));
    conforms({ ...api.components.schemas.Receipt, additionalProperties: false }, receipt);
    await check(receipts, 400, client.receipt(token, 'soon'));
    await check(receipts, 401, anonymous.receipt(token, '0s'));
    await check(receipts, 404, client.receipt(token.slice(0, -32) + '0'.repeat(32), '0s'));
});
