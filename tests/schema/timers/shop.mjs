// A database with the type `due`, and sessions of two applications, an operator and a relay.
import pg from 'pg';
import { psql, server } from '../../support/world.mjs';
import { project } from '../../cli/apply/project.mjs';

export { HANG } from '../../cli/apply/project.mjs';

/** @typedef {((text: string, values?: unknown[]) => Promise<any[]>) & {client: pg.Client, one: (text: string, values?: unknown[]) => Promise<any>}} Session */

for (const [role, group] of [['shop', 'app'], ['blog', 'app'], ['alice', 'operator'], ['relay', 'relay']]) {
  psql(`${server}/postgres`, `create role ${role} login password '${new URL(server).password}' in role rowbell_${group}`);
}

/** @param {import('node:test').TestContext} t */
export async function shop(t) {
  /** @type {pg.Client[]} */
  const clients = [];
  t.after(() => Promise.all(clients.map(client => client.end())));
  const p = await project(t, `select rowbell.declare_type('due', '', true)`);
  const urlOf = (/** @type {string} */ role) => p.url.replace('//you:', `//${role}:`);
  /** @param {string} [role] @returns {Promise<Session>} */
  const session = async role => {
    const client = new pg.Client(role ? urlOf(role) : p.superuserUrl);
    clients.push(client);
    await client.connect();
    const rows = async (/** @type {string} */ text, /** @type {unknown[]=} */ values) => (await client.query(text, values)).rows;
    return Object.assign(rows, { client, one: async (/** @type {string} */ text, /** @type {unknown[]=} */ values) =>
      Object.values((await rows(text, values))[0] ?? {})[0] });
  };
  const [admin, app, relay] = await Promise.all([session(), session('shop'), session('relay')]);
  const step = async (/** @type {string | null} */ resume = null) =>
    (await relay('select fired, failed, error, resume_at::text from rowbell.timers_step(0, 1e11::bigint, $1, 100)', [resume]))[0];
  return {
    ...p, urlOf, session, admin, app, relay, step,
    // Lets time pass for the timers that match.
    age: (/** @type {string} */ by, where = 'true') =>
      admin(`update rowbell.timers set planned_at = planned_at - $1::interval, due_at = due_at - $1::interval where ${where}`, [by]),
    subjects: async () => (await admin('select subject from rowbell.recorded_events()')).map(row => row.subject),
  };
}
