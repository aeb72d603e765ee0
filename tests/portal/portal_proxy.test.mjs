// The portal below /portal/ of the proxy that docker-compose.yml ships.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { freePort, proxyStart } from '../client/browser/proxy.mjs';
import { fixtureStart } from './fixture.mjs';

test('proxy: the page, the API and its errors pass below /portal/', { timeout: 300_000 }, async t => {
  const { portal, link, stop } = await fixtureStart({ deliver: false });
  t.after(stop);
  const proxy = await proxyStart(await freePort(), config => config.replace('portal:8090', new URL(portal.url).host));
  t.after(proxy.remove);
  const url = `http://127.0.0.1:${proxy.port}/portal`;
  const headers = { authorization: `Bearer ${(await link('acme')).token}` };
  /** @param {number} blanks */
  const add = blanks => fetch(`${url}/api/v1/endpoints`,
    { method: 'POST', headers, body: `{"url": "https://acme.example/", "types": ["orders.*"]}${' '.repeat(blanks)}` });

  assert.equal((await fetch(url, { redirect: 'manual' })).headers.get('location'), '/portal/');
  assert.match((await fetch(`${url}/`)).headers.get('content-security-policy'), /frame-ancestors/);
  assert.equal((await fetch(`${url}/readyz`)).status, 404);
  const added = await add(30_000);
  assert.equal(added.status, 201);
  assert.equal((await fetch(`${url}/api/v1/endpoints/${(await added.json()).id}/attempts?limit=0`, { headers })).status, 422);
  assert.equal((await (await add(70_000)).json()).code, 'too_large');
});
