// A team's repository and its database: a folder with a rowbell.yaml, and the commands that run in it.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { world } from '../../support/world.mjs';

export const HANG = { timeout: 600_000 };
export const secret = letter => `whsec_${letter.repeat(42)}A=`;
export const TABLES = `create table posts (id int primary key, tenant text, team text, title text);
                       create table users (id int primary key, name text)`;

export async function project(t, schema = TABLES, options = {}) {
  const database = await world(t, schema, [], options);
  const folder = mkdtempSync(join(tmpdir(), 'rowbell-apply-'));
  t.after(() => rmSync(folder, { recursive: true }));
  const env = { ...database.env };
  const write = (text, name = 'rowbell.yaml') => writeFileSync(join(folder, name), text);
  const run = async (...words) => {
    const child = spawn('rowbell', words, { cwd: folder, env, stdio: ['ignore', 'pipe', 'pipe'] });
    const result = { out: '', error: '' };
    child.stdout.setEncoding('utf8').on('data', text => { result.out += text; });
    child.stderr.setEncoding('utf8').on('data', text => { result.error += text; });
    [result.status] = await once(child, 'close');
    return result;
  };
  const exits = async (status, ...words) => {
    const result = await run(...words);
    assert.equal(result.status, status, result.out + result.error);
    return result;
  };
  const plan = async (...words) => {
    const { status, out, error } = await run('plan', '--json', ...words);
    assert.ok(status === 0 || status === 5, error);
    const steps = JSON.parse(out);
    assert.equal(status === 5, steps.some(step => step.action !== 'keep'));
    return steps;
  };
  const apply = async (text, ...words) => {
    write(text);
    return exits(0, 'apply', ...words);
  };
  const refuses = async (text, message, ...words) => {
    write(text);
    assert.match((await exits(2, 'apply', ...words)).error, message);
  };
  return { ...database, env, folder, write, run, exits, plan, apply, refuses };
}

export const summary = steps => steps.map(step => `${step.action} ${step.object} ${step.name}`);
