// The parties of an OAuth2 delivery: a token server that is not ours, a receiver, and Rowbell's processes.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { text } from 'node:stream/consumers';
import Provider from 'oidc-provider';
import pg from 'pg';
import { project } from '../../../cli/apply/project.mjs';

/** @typedef {import('node:test').TestContext} Test */

const LOOPBACK = ['--allow-egress', '127.0.0.1', '--allow-customer-egress', '127.0.0.1'];
export const CLIENT_SECRET = 'hush +/%41:&=hush'; // each of these signs needs encoding
export const key = (/** @type {number} */ byte) => Buffer.alloc(32, byte).toString('base64');

/**
 * Returns the URL of a new server.
 * @param {Test} t @param {import('node:http').RequestListener} handler @param {import('node:https').ServerOptions} [tls]
 */
export async function serve(t, handler, tls, host = '127.0.0.1') {
  const server = (tls ? createTlsServer(tls, handler) : createServer(handler)).listen(0, host);
  await once(server, 'listening');
  t.after(() => server.close().closeAllConnections());
  return `http${tls ? 's' : ''}://${host}:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`;
}

/**
 * Starts oidc-provider, and a receiver that accepts only its valid tokens.
 * @param {Test} t @param {{ tls?: import('node:https').ServerOptions }} [options]
 */
export async function partner(t, { tls } = {}) {
  const provider = new Provider('http://127.0.0.1', {
    clients: ['basic', 'post'].map(method => ({
      client_id: `shop:${method}`, client_secret: CLIENT_SECRET, token_endpoint_auth_method: `client_secret_${method}`,
      grant_types: ['client_credentials'], redirect_uris: [], response_types: [],
    })),
    features: { clientCredentials: { enabled: true }, devInteractions: { enabled: false } },
    scopes: ['read', 'write'],
    ttl: { ClientCredentials: 600 },
  });
  const state = {
    tokenRequests: 0,
    /** @type {{ token: string, form: Record<string, string> }[]} */
    grants: [],
    /** @type {{ token: string, body: string, headers: any, status: number }[]} */
    requests: [],
    /** @type {import('node:http').RequestListener | null} answers instead of the token server */
    outage: null,
    /** @type {(token: string, body: string) => Promise<[number, string?, any?] | void>} may answer for the receiver */
    answer: async () => {},
    accepted: () => state.requests.filter(request => request.status === 200),
    revoke: async () => (await provider.ClientCredentials.find(state.grants.at(-1)?.token)).destroy(),
  };
  provider.on('grant.success', (/** @type {any} */ context) =>
    state.grants.push({ token: context.body.access_token, form: { ...context.oidc.body } }));
  const grant = provider.callback();
  const issuer = await serve(t, (request, response) => {
    state.tokenRequests++;
    (state.outage ?? grant)(request, response);
  }, tls);
  const url = await serve(t, async (request, response) => {
    const body = await text(request), token = request.headers.authorization?.match(/^Bearer (.*)/)?.[1] ?? '';
    const [status, answer, headers] =
      await state.answer(token, body) ?? [await provider.ClientCredentials.find(token) ? 200 : 401];
    state.requests.push({ token, body, headers: request.headers, status });
    response.writeHead(status, headers).end(answer);
  }, tls);
  const options = {
    allow_http: !tls, oauth_token_url: `${issuer}/token`, oauth_client_id: 'shop:basic', oauth_client_secret: CLIENT_SECRET,
  };
  return Object.assign(state, { url, options });
}

/** A database with the type `ping`. Each webhook gets the scope of its own name. @param {Test} t */
export async function sender(t) {
  /** @type {(() => Promise<unknown>)[]} */
  const stops = [];
  t.after(() => Promise.all(stops.map(stop => stop()))); // before the database is dropped
  const base = await project(t, `select rowbell.declare_type('ping', webhook => true)`);
  /** @type {NodeJS.ProcessEnv} */
  const env = base.env;
  /** Opens a session. Its function returns the first row of a statement. */
  const connect = async () => {
    const client = new pg.Client(base.url);
    await client.connect();
    stops.push(() => client.end());
    return async (/** @type {string} */ sql, /** @type {unknown[]} */ ...values) => (await client.query(sql, values)).rows[0];
  };
  const row = await connect();
  /** @param {string} program @param {string[]} flags */
  const start = (program, ...flags) => {
    const child = spawn(program, flags, { env }), closed = once(child, 'close');
    const running = { log: '', stop: () => (child.kill(), closed) };
    for (const stream of [child.stdout, child.stderr]) stream.on('data', chunk => { running.log += chunk; });
    stops.push(running.stop);
    return running;
  };
  return {
    ...base, env, connect, row, start,
    dispatcher: (/** @type {string[]} */ ...flags) =>
      start('rowbell-dispatcher', ...LOOPBACK, '--log-level', 'debug', ...flags),
    /** Returns the signing secret. @param {string} name @param {{ url: string, options: object }} to */
    add: async (name, to, options = {}) =>
      (await row(`select secret from rowbell.add_webhook($1, $2, '{ping}', $1, $3)`, name, to.url, { ...to.options, ...options })).secret,
    /** @param {string} name @param {object} changes */
    set: (name, changes) => row('select rowbell.set_webhook($1, $2)', name, changes),
    stored: (/** @type {string} */ name) => row('select * from rowbell.subscriptions where name = $1', name),
    ping: (/** @type {string} */ name, count = 1) =>
      row(`select rowbell.record('ping', 'n' || n, scope => $1) from generate_series(1, $2::int) n`, name, count),
    /** Runs `subscription test`. @param {number} status @param {string} name @param {string[]} flags */
    tested: async (status, name, ...flags) =>
      (await base.exits(status, 'subscription', 'test', name, ...LOOPBACK, ...flags)).out,
  };
}
