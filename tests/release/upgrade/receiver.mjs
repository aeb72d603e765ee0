// The other side of all subscriptions: webhook endpoints at /NAME that verify signatures, a search engine at
// /engine, and an OAuth2 token server at /token, whose token the endpoint /authorized needs.
import { createHmac, createPublicKey, verify } from 'node:crypto';
import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';

export const ENGINE_AUTHORIZATION = 'ApiKey c2hvcA==';
export const OAUTH_CLIENT = { id: 'shop', secret: 'client-secret' };
const OAUTH_TOKEN = 'granted';

// Not the library standardwebhooks: it has neither Ed25519 nor the style `body`.
function isSigned(secret, headers, body) {
  const hmac = (key, content, encoding) => createHmac('sha256', key).update(content).digest(encoding);
  if (!/^wh(sec|pk)_/.test(secret)) return headers['x-hub-signature-256'] === `sha256=${hmac(secret, body, 'hex')}`;
  const content = `${headers['webhook-id']}.${headers['webhook-timestamp']}.${body}`;
  const signatures = headers['webhook-signature']?.split(' ') ?? [];
  const bytes = Buffer.from(secret.split('_')[1], 'base64');
  if (secret.startsWith('whsec_')) return signatures.includes(`v1,${hmac(bytes, content, 'base64')}`);
  const key = createPublicKey({ format: 'jwk', key: { kty: 'OKP', crv: 'Ed25519', x: bytes.toString('base64url') } });
  return signatures.some(signature => verify(null, Buffer.from(content), key, Buffer.from(signature.replace('v1a,', ''), 'base64')));
}

function grant({ authorization }) {
  if (authorization !== `Basic ${btoa(`${OAUTH_CLIENT.id}:${OAUTH_CLIENT.secret}`)}`) throw new Error('wrong client');
  return { access_token: OAUTH_TOKEN, token_type: 'Bearer', expires_in: 3600 };
}

export class Receiver {
  statuses = {}; // of the webhooks that do not answer 200
  requests = []; // { webhook, url, status, headers, body, event, isBatch }, one for each event
  documents = {}; // in the search engine, by key
  faults = []; // requests that were forged or malformed

  // `secrets` has a list for each webhook; all of them must sign. `tls` is one self-signed { cert, key } for both sides.
  constructor(secrets, tls) {
    this.secrets = secrets;
    const serve = (request, response) => this.#answer(request, response).catch(error => {
      this.faults.push(`${request.url}: ${error.message}`);
      response.writeHead(401).end();
    });
    this.servers = { http: http.createServer(serve), https: https.createServer({ ...tls, ca: tls.cert, requestCert: true }, serve) };
  }

  async open() {
    this.origins = {};
    for (const [scheme, server] of Object.entries(this.servers)) {
      await once(server.listen(0, '127.0.0.1'), 'listening');
      this.origins[scheme] = `${scheme}://127.0.0.1:${server.address().port}`;
    }
  }

  close() {
    for (const server of Object.values(this.servers)) server.close().closeAllConnections();
  }

  // What a webhook has accepted, in the order of arrival.
  accepted(webhook) {
    return this.requests.filter(request => request.webhook === webhook && request.status === 200)
      .map(({ event }) => `${event.type} ${event.subject}`);
  }

  async #answer(request, response) {
    const { headers, url } = request;
    const [, webhook] = url.split('/');
    const body = await text(request);
    if (webhook === 'engine') return response.end(JSON.stringify(this.#index(url, headers, body)));
    if (webhook === 'token') {
      return response.setHeader('content-type', 'application/json').end(JSON.stringify(grant(headers)));
    }
    if (webhook === 'authorized' && headers.authorization !== `Bearer ${OAUTH_TOKEN}`) throw new Error('wrong token');
    if (!this.secrets[webhook].every(secret => isSigned(secret, headers, body))) throw new Error('wrong signature');
    const status = this.statuses[webhook] ?? 200;
    const sent = JSON.parse(body);
    for (const event of [sent].flat()) {
      this.requests.push({ webhook, url, status, headers, body, event, isBatch: Array.isArray(sent) });
    }
    return response.writeHead(status).end(`answer ${status}`);
  }

  // The part of Elasticsearch's interface that the dispatcher needs.
  #index(url, headers, body) {
    if (headers.authorization !== ENGINE_AUTHORIZATION) throw new Error('wrong authorization');
    if (url.includes('/_mapping/field/')) {
      this.mappingWasRead = true;
      return { posts: { mappings: {} } };
    }
    const lines = url.includes('_bulk') ? body.trim().split('\n').map(line => JSON.parse(line)) : [];
    const items = [];
    while (lines.length > 0) {
      const [[action, target]] = Object.entries(lines.shift());
      if (action === 'delete') delete this.documents[target._id];
      else this.documents[target._id] = lines.shift();
      items.push({ [action]: { ...target, status: 200 } });
    }
    return { errors: false, items, total: 0, deleted: 0, timed_out: false, failures: [], _shards: { total: 1, successful: 1, failed: 0 } };
  }
}
