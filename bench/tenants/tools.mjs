// What the operators' tools cost: doctor, status and the console's overview.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { processSeconds } from '../fleet/cpu.mjs';
import { endedSeconds, preciseSeconds, urlOf } from './server.mjs';

/** @typedef {(program: string, database: string) => Promise<string>} Tool Returns its output. */

const FOUND_PROBLEMS = 5; // doctor's exit status; the dead endpoints are problems
const SESSION_END_MS = 300; // a session ends a little after its program

/** @type {(name: string) => Tool} */
const command = (name) => async (program, database) => {
    const child = spawn(program, [name, '--database-url', urlOf(database)], { stdio: ['ignore', 'pipe', 'pipe'] });
    const [output, errors, [status]] =
        await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
    assert.ok(status === 0 || status === FOUND_PROBLEMS, `rowbell ${name} ended with ${status}: ${errors}`);
    return output;
};

/** The page's own code says what the overview reads. @type {Tool} */
async function overview(program, database) {
    Object.assign(globalThis, { sessionStorage: { getItem: () => null } }); // the page looks for its token there
    const page = await import(new URL('../../console/overview.js', import.meta.url).href);
    const server = spawn(program, ['console', '--listen', '127.0.0.1:0', '--database-url', urlOf(database)],
        { stdio: ['ignore', 'pipe', 'ignore'] });
    process.on('exit', () => server.kill());
    const ended = once(server, 'close');
    const [address] = await Promise.race([once(createInterface(server.stdout), 'line'), ended]);
    assert.ok(typeof address === 'string', `rowbell console ended with ${address}`);
    const [origin, token] = address.split('#token=');
    /** @type {Promise<string>[]} */
    const answers = [];
    /** @type {(command: string, args?: string[], options?: object) => Promise<unknown>} */
    const read = async (command, args = [], options = {}) => {
        const answer = fetch(`${origin}run`, {
            method: 'POST',
            headers: { 'authorization': `Bearer ${token}`, 'content-type': 'application/json' },
            body: JSON.stringify({ command, arguments: args, options }),
        }).then((response) => response.text());
        answers.push(answer);
        return JSON.parse(await answer).output;
    };
    await Promise.all([page.overview.load(read, {}), page.overview.loadSlow?.(read)]);
    const bodies = await Promise.all(answers);
    server.kill();
    await ended;
    for (const body of bodies) assert.ok(JSON.parse(body).output, `the console answered ${body}`);
    return bodies.join('');
}

/** @type {Record<string, Tool>} */
export const TOOLS = { doctor: command('doctor'), status: command('status'), overview };

// The CPU seconds of our child processes that have ended, and of theirs.
const childSeconds = () => processSeconds(process.pid) - preciseSeconds(process);

/**
 * Only processes that have ended count, so the relay and the dispatcher can run meanwhile.
 * @param {Tool} tool
 * @param {string} program cli/rowbell
 * @param {string} database
 */
export async function measureTool(tool, program, database) {
    const before = { postgres: endedSeconds(), program: childSeconds(), ms: performance.now() };
    const output = await tool(program, database);
    const seconds = (performance.now() - before.ms) / 1000;
    await sleep(SESSION_END_MS);
    const postgres = endedSeconds() - before.postgres;
    const own = Math.max(0, childSeconds() - before.program);
    return { 'CPU s': postgres + own, 'of PostgreSQL': postgres, seconds, 'output KB': output.length / 1000 };
}
