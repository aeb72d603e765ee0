// The worker of docs/delivery/endpoints.md, as printed.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { applying } from '../support/declarations.mjs';
import { openReceiver } from '../support/receiver.mjs';
import { blocks, root, until, world } from '../support/world.mjs';

const PAGE = 'docs/delivery/endpoints.md';
const PROGRAMS = [['rowbell-relay'], ['rowbell-dispatcher', '--allow-customer-egress', '127.0.0.1']];

test(`${PAGE}: a customer hears that its endpoint is disabled`, { timeout: 300_000 }, async t => {
  const { sh, sql, env } = await world(t, 'select', PROGRAMS, { roles: false });
  const receiver = await openReceiver(t, () => [410]);
  const cwd = mkdtempSync(`${tmpdir()}/rowbell-endpoints-`);
  t.after(() => rmSync(cwd, { recursive: true }));
  symlinkSync(`${root}tests/node_modules`, `${cwd}/node_modules`);
  writeFileSync(`${cwd}/package.json`, '{"type": "module"}');
  writeFileSync(`${cwd}/mail.js`, 'export const mailCustomer = (customer, text) => console.log(`${customer}: ${text}`);');
  writeFileSync(`${cwd}/tell.js`, blocks(PAGE, 'js')[0]);
  writeFileSync(`${cwd}/endpoints.csv`, `customer,url,secret\nacme,${receiver.url}/,whsec_${'a'.repeat(32)}\n`);
  sh(`cd ${cwd}\n${applying(...blocks(PAGE, 'yaml'))}`);
  sh(`rowbell type declare order.paid --webhook; rowbell endpoint import ${cwd}/endpoints.csv --type order.paid --allow-http`);

  const worker = spawn(process.execPath, ['tell.js'], { cwd, env });
  const ended = once(worker, 'close');
  t.after(() => worker.kill('SIGKILL'));
  let output = '';
  for (const stream of [worker.stdout, worker.stderr]) stream.on('data', bytes => { output += bytes; });
  sql(`select rowbell.record('order.paid', 'orders/7', '{}', scope => 'acme')`);
  await until('the worker has written a line', () => output.includes('\n'));
  worker.kill('SIGTERM');
  assert.deepEqual(await ended, [0, null], output);
  assert.match(output, /^acme: Your endpoint ep_\w+ is disabled: [^\n]+ was http_4xx\.\n$/);
});
