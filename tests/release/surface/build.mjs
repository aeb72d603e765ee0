// The build under test: its programs, its sources, and a database of its own.
import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import pg from 'pg';

const { ROWBELL_TEST_BIN: bin, ROWBELL_TEST_PG: server, PATH } = process.env;
const HANG_MS = 120_000;

export const daemons = ['rowbell-relay', 'rowbell-dispatcher', 'rowbell-gateway', 'rowbell-portal'];
export const source = JSON.parse(readFileSync(`${bin}/meson-info/meson-info.json`, 'utf8')).directories.source;
const pathOf = program => `${bin}/${program.split('-')[1] ?? 'cli'}/${program}`;

// The text of all files below the folders whose path matches.
export const readSources = (folders, pattern) => folders.flatMap(folder =>
  readdirSync(`${source}/${folder}`, { recursive: true }).filter(path => pattern.test(path))
    .map(path => readFileSync(`${source}/${folder}/${path}`, 'utf8'))).join('\n');

// The first group of each match.
export const captures = (text, pattern) => [...text.matchAll(pattern)].map(match => match[1]);

export const run = ([program, ...words], variables = {}) => new Promise(resolve => {
  execFile(pathOf(program), words, { env: { PATH, ...variables }, timeout: HANG_MS, killSignal: 'SIGKILL' },
    (error, stdout, stderr) => resolve({ status: error ? error.code ?? error.signal : 0, stdout, stderr }));
});

export async function output(command, variables, status = 0) {
  const result = await run(command, variables);
  assert.equal(result.status, status, `${command.join(' ')} ended with ${result.status}: ${result.stderr}`);
  return result.stdout;
}

// Returns the first result of `condition` that is truthy.
export async function until(what, condition) {
  for (const end = Date.now() + HANG_MS; Date.now() < end; await setTimeout(50)) {
    const result = await condition();
    if (result) return result;
  }
  assert.fail(`waited in vain for ${what}`);
}

async function query(url, statement, values) {
  const client = new pg.Client(url);
  await client.connect();
  try {
    return [await client.query({ text: statement, values, rowMode: 'array' })].flat().at(-1).rows.map(row => row[0]);
  } finally {
    await client.end();
  }
}

// Calls `use` with an empty database. Afterwards it ends the programs that `use` started, and drops the database.
export async function withDatabase(use, suffix = '') {
  const name = `t_surface_${process.pid}${suffix}`, url = `${server}/${name}`, stops = [];
  const variables = { DATABASE_URL: url };
  await query(`${server}/postgres`, `create database ${name}`);
  try {
    return await use({
      variables,
      // The first column of the last statement.
      sql: (statement, values) => query(url, statement, values),
      // Returns the program's output so far, which grows.
      start([program, ...words]) {
        const child = spawn(pathOf(program), words, { env: { PATH, ...variables }, stdio: ['ignore', 'pipe', 'pipe'] });
        const exited = once(child, 'exit'), said = { stdout: '', stderr: '' };
        for (const stream of Object.keys(said)) child[stream].on('data', bytes => { said[stream] += bytes; });
        stops.push(() => { child.kill('SIGKILL'); return exited; });
        return said;
      },
    });
  } finally {
    await Promise.all(stops.map(stop => stop()));
    await query(`${server}/postgres`, `drop database ${name} with (force)`);
  }
}
