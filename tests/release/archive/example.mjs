// The README's example, with a receiver that speaks https.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { text } from 'node:stream/consumers';
import { Webhook } from 'standardwebhooks';
import { output, root } from '../package/world.mjs';
import { newDirectory, put } from './systems.mjs';

// This machine's settings mean nothing in another root.
for (const name of Object.keys(process.env)) if (/^(SSL_CERT|OPENSSL|SASL)_|_proxy$/i.test(name)) delete process.env[name];
process.env.ROWBELL_ALLOW_EGRESS = '127.0.0.1';

// A certificate for 127.0.0.1, which is its own authority.
export function newIdentity(name) {
  const directory = newDirectory();
  const cert = output('openssl', 'req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-noenc', '-subj', `/CN=${name}`,
    '-addext', 'subjectAltName=IP:127.0.0.1,DNS:127.0.0.1', '-keyout', `${directory}/key`);
  return { cert: `${cert}\n`, key: readFileSync(`${directory}/key`) };
}
export const identity = newIdentity('public');

export async function listen(t, server) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => { server.close(); });
  return `127.0.0.1:${server.address().port}`;
}

// Waits for the event. If the process ends first, it fails with the output, because this pattern matches nothing.
export const beforeEnd = (child, event) => Promise.race([event, child.prints(/(?!)/)]);

const blocks = readFileSync(`${root}README.md`, 'utf8').split(/^```\w*\n/m).filter((_, index) => index % 2);
export const readmeBlock = words => blocks.find(block => block.includes(words));

// `directory` is where the programs run. Returns a function that waits for the README's webhook from a process.
export async function payOrder(t, { sql, run }, directory) {
  sql(`create table orders (id int primary key, tenant text, status text, total numeric);
    create table lines (id int primary key, order_id int references orders, sku text);
    insert into orders values (7, 'acme', 'open', 42.5); insert into lines values (1, 7, 'anvil'), (2, 7, 'rope')`);
  const receiver = createServer(identity), requested = once(receiver, 'request');
  put(`${directory}/rowbell.yaml`, readmeBlock('subscriptions:').replace('billing.example', await listen(t, receiver)));
  run(`cd '${directory}'\n${readmeBlock('rowbell apply')}\nprintf %s $BILLING_SECRET >secret`);
  return async sender => {
    const [request, response] = await beforeEnd(sender, requested);
    const sent = new Webhook(readFileSync(`${directory}/secret`, 'utf8')).verify(await text(request), request.headers);
    response.end();
    assert.deepEqual(sent.data.object, JSON.parse(readmeBlock('POST /hook').split('\n\n')[1]).data.object);
  };
}
