// A shop whose types can have bodies.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { openReceiver } from '../../support/receiver.mjs';
import { until } from '../../support/world.mjs';
import { shop } from './shop.mjs';

export const PAID = '{"event":"paid","cents":"{{data.cents}}"}', VOID = '{"event":"void"}';
export const SCHEMA = { type: 'object', properties: { cents: { type: 'integer' } } };
const TYPES = ['bill.*', 'order.*', 'orders.*'];

/**
 * The role `you` has declared bill.paid and bill.void, and makes the links.
 * @param {import('node:test').TestContext} t
 * @param {boolean} delivers
 */
export async function billing(t, delivers = true) {
  const site = await shop(t, { delivers }), { admin } = site, receiver = await openReceiver(t);
  const folder = mkdtempSync(`${tmpdir()}/rowbell-bodies-`);
  t.after(() => rmSync(folder, { recursive: true }));
  await admin("select rowbell.declare_type('bill.paid', webhook => true), rowbell.declare_type('bill.void', webhook => true)");
  await admin("select rowbell.set_type_schema('bill.paid', $1, '{\"cents\": 1}')", SCHEMA);
  /** @type {(...words: string[]) => {status: number | null, said: string}} */
  const cli = (...words) => {
    const { status, stdout, stderr } = spawnSync('rowbell', words, { env: site.env, cwd: folder, encoding: 'utf8' });
    return { status, said: stdout + stderr };
  };
  /** @type {(...words: string[]) => string} */
  const rowbell = (...words) => {
    const { status, said } = cli(...words);
    assert.equal(status, 0, said);
    return said;
  };
  /** @type {(name: string, statement: string) => Promise<string>} the body that a write sends to this path */
  const sent = async (name, statement) => {
    await site.settled();
    const from = receiver.requests.length, arrived = () => receiver.requests.slice(from).find(({ path }) => path === `/${name}`);
    await admin(statement);
    await until(`a request to ${name}`, arrived);
    await site.settled();
    return String(arrived()?.body);
  };
  /** @type {(name: string, options?: object, by?: typeof admin, types?: string[]) => Promise<unknown>} */
  const add = (name, options = {}, by = admin, types = ['bill.*']) => by(
    "select rowbell.add_webhook($1, $2, $3, 'acme', $4)", name, `${receiver.url}/${name}`, types, { allow_http: true, ...options });
  return { ...site, cli, rowbell, sent, add, receiver,
    /** @type {(type: string, body: string | null, by?: typeof admin) => Promise<unknown>} */
    setBody: (type, body, by = admin) => by('select rowbell.set_type_body($1, $2)', type, body),
    /** @type {(defaults?: object) => ReturnType<typeof site.link>} */
    offer: (defaults = {}) => site.link('acme', { by: admin, types: TYPES, options: { defaults } }),
    /** @type {(text: string) => void} */
    file: text => writeFileSync(`${folder}/rowbell.yaml`, text),
    /** @type {(name: string) => string} */
    url: name => `${receiver.url}/${name}`,
    /** @type {(name: string) => string | undefined} */
    last: name => receiver.requests.findLast(({ path }) => path === `/${name}`)?.body,
    /** @type {(name: string) => string[]} */
    received: name => receiver.requests.filter(({ path }) => path === `/${name}`).map(({ body }) => body),
    /** @type {(name: string, type: string) => Promise<string>} */
    preview: async (name, type) => (await admin('select rowbell.preview_body($1, $2) as body', name, type))[0].body };
}

/** @param {string} type */
export const record = type => `select rowbell.record('${type}', 'x', data => '{"cents": 5}', scope => 'acme')`;
/** @param {string | undefined} body */
export const isUsual = body => JSON.parse(String(body)).data !== undefined;
