// Schemathesis makes requests from the OpenAPI document, and checks the answers against it. No dispatcher runs, so nothing is sent
// to the URLs that it makes up.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { after, test } from 'node:test';
import { programStart } from '../support/harness.mjs';
import { fixtureStart } from './fixture.mjs';

const { ROWBELL_TEST_SCHEMATHESIS: program, ROWBELL_TEST_FUZZ_COUNT: examples = '100' } = process.env;
assert.ok(program, 'run this with .ci/release schemathesis');

const SETTINGS = `
# A schema cannot tell which URLs, conditions and cursors are valid, or that a text has no NUL.
checks.positive_data_acceptance.expected-statuses = ["2xx", "400", "403", "404", "409", "422"]
# The server implements no other methods, and answers them with 501 (RFC 9110, section 9.1).
phases.coverage.unexpected-methods = ["GET", "POST", "PUT", "PATCH", "DELETE"]
`;

const { portal, receiver, link, sql, stop } = await fixtureStart({ deliver: false });
after(stop);
const options = Object.fromEntries(['tests', 'replays', 'retries', 'changes'].map(limit => [`${limit}_per_hour`, 10_000]));

async function schemathesis(context, token, settings = '', flags = []) {
  const folder = mkdtempSync(`${tmpdir()}/rowbell-schemathesis-`);
  context.after(() => rmSync(folder, { recursive: true }));
  writeFileSync(`${folder}/schemathesis.toml`, SETTINGS + settings);
  const run = programStart('env', ['--chdir', folder, program, 'run', `${portal.url}/openapi.json`, '--url', `${portal.url}/api/v1`,
    '--header', `Authorization: Bearer ${token}`, '--checks', 'all', '--max-examples', examples, '--no-color', ...flags]);
  assert.equal(await run.ended, 0, run.log);
  context.diagnostic(run.log);
}

test('schemathesis finds no fault with ids of its choice', async context => schemathesis(context, (await link('acme', { options })).token));

// Most made-up ids end in a 404 before the rest of the input is read.
test('schemathesis finds no fault with an endpoint and an attempt that exist', async context => {
  const { token } = await link('globex', { options });
  const endpoint = (await portal.request(token, 'POST', '/endpoints', { url: receiver.url, types: ['orders.*'] })).body.id;
  const event = (await portal.request(token, 'POST', `/endpoints/${endpoint}/test`)).body.event_id;
  await sql(`insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, status, class)
             select s.id, e.seq, 1, now(), 503, 'http_5xx' from rowbell.subscriptions s, rowbell.events e
              where s.customer = 'globex' and rowbell.event_id(e.occurred_at, e.seq) = $1`, [event]);
  const attempt = (await portal.request(token, 'GET', `/endpoints/${endpoint}/attempts`)).body.data[0].id;
  await schemathesis(context, token, `parameters = { "path.endpoint" = "${endpoint}", "path.attempt" = "${attempt}" }`,
    ['--exclude-method', 'DELETE', '--phases', 'examples,coverage,fuzzing']);
});
