// Schemathesis makes requests from the OpenAPI document, and checks the answers against it. No dispatcher runs, so nothing is sent
// to the URLs that it makes up.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { programStart } from '../browser/harness.mjs';
import { fixtureStart } from './fixture.mjs';

const { ROWBELL_TEST_SCHEMATHESIS: program, ROWBELL_TEST_FUZZ_COUNT: examples = '100' } = process.env;

const settingsFor = (endpoint, attempt) => `
# A schema cannot tell which URLs, conditions and cursors are valid.
[checks.positive_data_acceptance]
expected-statuses = ["2xx", "400", "403", "404", "409", "422"]

# With made-up ids, every answer would be 404. The removal keeps those, so that this endpoint stays.
[[operations]]
exclude-operation-id = "remove_endpoint"
parameters = { "path.endpoint" = "${endpoint}", "path.attempt" = "${attempt}" }
`;

test('schemathesis finds no fault', async context => {
  assert.ok(program, 'run this with .ci/release schemathesis');
  const { portal, receiver, link, sql, stop } = await fixtureStart({ deliver: false });
  const folder = mkdtempSync(`${tmpdir()}/rowbell-schemathesis-`);
  context.after(stop);
  context.after(() => rmSync(folder, { recursive: true }));

  const options = Object.fromEntries(['tests', 'replays', 'retries', 'changes'].map(limit => [`${limit}_per_hour`, 10_000]));
  const { token } = await link('acme', { options });
  const endpoint = (await portal.request(token, 'POST', '/endpoints', { url: receiver.url, types: ['orders.*'] })).body.id;
  await portal.request(token, 'POST', `/endpoints/${endpoint}/test`);
  await sql(`insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, status, class)
             select subscription_id, event_seq, 1, now(), 503, 'http_5xx' from rowbell.job_states`);
  const attempt = (await portal.request(token, 'GET', `/endpoints/${endpoint}/attempts`)).body.data[0].id;

  writeFileSync(`${folder}/schemathesis.toml`, settingsFor(endpoint, attempt));
  const run = programStart('env', ['--chdir', folder, program, 'run', `${portal.url}/openapi.json`,
    '--url', `${portal.url}/api/v1`, '--header', `Authorization: Bearer ${token}`, '--checks', 'all', '--max-examples', examples, '--no-color']);
  assert.equal(await run.ended, 0, run.log);
  context.diagnostic(run.log.slice(run.log.indexOf('SUMMARY')));
});
