// A Python application in a folder of its own.
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { PYTHON, pythonEnv, queue } from '../schema/workers/queue.mjs';

export const PYTEST = 'python -m pytest -q -p no:cacheprovider';

/** A database, and a folder with these files, in which `python` and `pip` are those under test. */
export async function application(t, files = {}, login = {}) {
  const q = await queue(t, {}, login), cwd = mkdtempSync(`${tmpdir()}/rowbell-python-`);
  q.atEnd(() => rmSync(cwd, { recursive: true }));
  const write = more => {
    for (const [name, text] of Object.entries(more)) {
      mkdirSync(dirname(`${cwd}/${name}`), { recursive: true });
      writeFileSync(`${cwd}/${name}`, text);
    }
  };
  write(files);
  const start = script => q.start('bash', ['-ec', script.replace(/(?<!generate )python /g, `${PYTHON} `).replace(/^pip /gm, `${PYTHON} -m pip `)],
    { cwd, env: pythonEnv(q) });
  const run = async script => {
    const child = start(script);
    await new Promise(resolve => child.on('close', resolve));
    assert.equal(await child.ended, 0, child.output);
    return child.output;
  };
  return { ...q, cwd, write, start, startProgram: q.start, run };
}
