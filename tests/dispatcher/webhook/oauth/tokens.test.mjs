// A dispatcher gets, shares, renews and hides access tokens.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { Webhook } from 'standardwebhooks';
import { until } from '../../../support/world.mjs';
import { LONG } from '../../../support/long.mjs';
import { CLIENT_SECRET, partner, sender, serve } from './parties.mjs';

test('tokens', { concurrency: true }, async t => {
  const s = await sender(t), dispatcher = s.dispatcher();
  s.start('rowbell-relay');
  /** Waits for a number of attempts, and returns all. @param {string} name @returns {Promise<any[]>} */
  const attempts = async (name, count = 1) => {
    const read = async () => (await s.row(`select coalesce(json_agg(a order by a.started_at), '[]') as list
      from rowbell.attempts a join rowbell.subscriptions s on s.id = a.subscription_id where s.name = $1`, name)).list;
    await until(`${count} attempts of ${name}`, async () => (await read()).length >= count);
    return read();
  };
  const jobState = async (/** @type {string} */ name) =>
    (await s.row('select state from rowbell.job_states where subscription_id = $1', (await s.stored(name)).id)).state;
  /** @type {Promise<void>[]} */
  const running = [];
  /** @param {string} name @param {() => Promise<void>} check */
  const it = (name, check) => running.push(t.test(name, running.length > 0 ? LONG : {}, check)); // the first is the main path

  it('signed requests share one token, and 16 that are refused together fetch one more', async () => {
    const to = await partner(t), secret = await s.add('shared', to, { oauth_scope: 'read write', max_in_flight: 16 });
    await s.ping('shared', 40);
    await attempts('shared', 40);
    assert.deepEqual(to.grants.map(grant => grant.form), [{ grant_type: 'client_credentials', scope: 'read write' }]);
    await to.revoke();
    let held = 0;
    to.answer = async token => {
      if (token !== to.grants[0].token) return;
      const isLate = ++held > 8; // its 401 comes when the token is already replaced
      await until('all are in flight', () => held === 16 && (!isLate || to.accepted().length > 40));
    };
    await s.ping('shared', 16);
    assert.deepEqual((await attempts('shared', 56)).map(attempt => attempt.status), Array(56).fill(200));
    assert.deepEqual([to.tokenRequests, to.requests.length], [2, 72]);
    for (const { body, headers } of to.requests) new Webhook(secret).verify(body, headers);
  });

  it('the body can have the credentials and an audience', async () => {
    const to = await partner(t), audience = 'https://api.example/?a&b';
    await s.add('body', to, { oauth_client_id: 'shop:post', oauth_credentials: 'body', oauth_audience: audience });
    await s.ping('body');
    assert.equal((await attempts('body'))[0].status, 200);
    assert.deepEqual(to.grants[0].form, { grant_type: 'client_credentials', client_id: 'shop:post', client_secret: CLIENT_SECRET, audience });
  });

  it('a batch is sent whole again after a 401, and is split only for the event that the receiver rejects', async () => {
    const to = await partner(t), secret = await s.add('batched', to, { batch_size: 8, retry: [10], statuses: { 422: 'reject' } });
    to.outage = (_, response) => {
      to.outage = null;
      response.writeHead(400).end();
    };
    to.answer = async (token, body) => [token === to.grants[0].token ? 401 : body.includes('"n8"') ? 422 : 200];
    await s.ping('batched', 8);
    const { id } = await s.stored('batched');
    await until('only the bad event is left', async () =>
      (await s.row(`select string_agg(state, ',') as states from rowbell.job_states where subscription_id = $1`, id)).states === 'poisoned');
    const subjects = to.accepted().flatMap(({ body, headers }) => JSON.stringify(new Webhook(secret).verify(body, headers)).match(/(?<="n)\d(?=")/g));
    assert.ok(to.requests.some(request => /"n\d".*"n\d"/.test(request.body)), 'a request has several events');
    assert.equal(subjects.sort().join(''), '1234567');
    assert.equal(to.requests.filter(request => request.body === to.requests[0].body).length, 2);
    assert.equal((await attempts('batched')).filter(attempt => attempt.code === 'oauth_failed').length, 8);
    assert.equal(to.tokenRequests, 3);
  });

  it('a second 401 counts, and a receiver that refuses all tokens does not get one for each job', async () => {
    const to = await partner(t);
    to.answer = async () => [401, `seen: ${to.grants.map(grant => grant.token)}`];
    await s.add('refused', to, { max_in_flight: 1, retry: [600_000] });
    await s.ping('refused', 10);
    const [first] = await attempts('refused', 10);
    assert.match(first.response_head, /^seen: \*+,\*+$/);
    assert.deepEqual([first.status, await jobState('refused')], [401, 'waiting']);
    assert.equal(to.requests[0].body, to.requests[1].body);
    assert.notEqual(to.requests[1].body, to.requests[2].body);
    assert.ok(to.tokenRequests < 6, `${to.tokenRequests} tokens`); // 2, and one more after 5, 15 and 35 s
    const known = to.grants.map(grant => grant.token);
    to.answer = async token => [known.includes(token) ? 401 : 200];
    await s.row(`select rowbell.retry_job('refused', $1)`, first.event_seq);
    assert.equal((await attempts('refused', 11))[10].status, 200, 'a retry need not wait for the pause');
  });

  it('an echo of the token is hidden, also in a redirect or cut off', async () => {
    const to = await partner(t);
    to.answer = async token => [302, `bad ${token}`.padEnd(4076) + token, { location: `/login/${token}` }];
    await s.add('echo', to, { retry: [] });
    await s.ping('echo');
    const [attempt] = await attempts('echo');
    assert.match(attempt.response_head, /^bad \*+ +\*{20}$/);
    assert.match(attempt.error, /\/login\/\*+$/);
    assert.match(await s.tested(1, 'echo'), /bad \*{43}/);
    assert.ok(!dispatcher.log.includes(to.grants[0].token));
  });

  it('Retry-After of the token server holds for all jobs, until the credentials change', async () => {
    const to = await partner(t);
    const headers = { date: 'Sun, 06 Nov 1994 08:00:00 GMT', 'retry-after': 'Sun, 06 Nov 1994 09:00:00 GMT' };
    to.outage = (_, response) => response.writeHead(429, headers).end();
    await s.add('limited', to, { retry: [10] });
    for (const count of [1, 2]) {
      await s.ping('limited');
      await attempts('limited', count);
    }
    assert.deepEqual((await attempts('limited')).map(attempt => attempt.token_error), ['rate_limited', 'rate_limited']);
    const { id } = await s.stored('limited');
    const { late } = await s.row(`select count(*)::int as late from rowbell.jobs_waiting
      where subscription_id = $1 and run_at > now() + interval '50 minutes'`, id);
    assert.deepEqual([late, to.tokenRequests], [2, 1]);
    to.outage = null;
    await s.set('limited', { oauth_client_id: 'shop:post', oauth_credentials: 'body' });
    await until('the dispatcher has the change, and delivers', async () => {
      const { length } = await attempts('limited');
      await s.ping('limited');
      return (await attempts('limited', length + 1)).at(-1).status === 200;
    });
  });

  it('jobs outlast an outage of the token server', async () => {
    const to = await partner(t);
    to.outage = (_, response) => {
      to.outage = null;
      response.writeHead(503).end();
    };
    await s.add('outage', to, { retry: [10] });
    await s.ping('outage');
    assert.deepEqual((await attempts('outage', 2)).map(attempt => attempt.status), [null, 200]);
  });

  it('without a token nothing is sent, the job waits, and the answer is not kept', async () => {
    const to = await partner(t);
    let strayRequests = 0;
    const forbidden = await serve(t, () => strayRequests++, undefined, '127.0.0.2');
    /** @param {number} status @param {unknown} body */
    const answering = async (status, body, headers = {}) =>
      ({ oauth_token_url: await serve(t, (_, response) => response.writeHead(status, headers).end(JSON.stringify(body))) });
    /** @type {[object, RegExp, string][]} */
    const cases = [
      [{ oauth_client_secret: 'wrong' }, /answered 401, invalid_client$/, 'invalid_client'],
      [await answering(410, { error: 'hush' }, { 'webhook-delivery': 'disable' }), /answered 410$/, 'refused'],
      [await answering(307, 'hush', { location: to.options.oauth_token_url }), /never followed/, 'redirect'],
      [await answering(200, { access_token: 'hush', more: 'x'.repeat(70_000) }), /at most 65536 bytes/, 'not_json'],
      [{ oauth_token_url: await serve(t, () => {}), deadline_ms: 200 }, /no result after 100 ms|deadline/, 'timeout'],
      [{ oauth_token_url: forbidden }, /may not reach/, 'egress_denied'],
    ];
    await Promise.all(cases.map(async ([options, error, cause], i) => {
      const name = `failing-${i}`;
      await s.add(name, to, { ...options, retry: [600_000] });
      await s.ping(name);
      const [attempt] = await attempts(name);
      assert.match(attempt.error, error);
      assert.equal(attempt.token_error, cause);
      assert.deepEqual([attempt.code, attempt.status, attempt.response_head, await jobState(name)], ['oauth_failed', null, null, 'waiting']);
    }));
    assert.deepEqual([to.requests.length, to.tokenRequests, strayRequests], [0, 1, 0]);
    assert.doesNotMatch(dispatcher.log, /hush/);
    assert.match(await s.tested(1, 'failing-0'), /^oauth +FAILED .*invalid_client/m);
  });

  // The servers are in this process, and starting the others' keeps it busy. These two must answer in time.
  await Promise.all(running);

  it('the token request verifies TLS, and takes the proxy', async () => {
    s.sh(`cd ${s.folder}; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=partner \
          -addext subjectAltName=IP:127.0.0.1 -keyout key -out cert`);
    const [key, cert] = ['key', 'cert'].map(name => readFileSync(`${s.folder}/${name}`, 'utf8'));
    const to = await partner(t, { tls: { key, cert } });
    await s.add('tls', to, { connect_timeout_ms: 20_000 });
    assert.match(await s.tested(1, 'tls'), /^oauth +FAILED .*certificate/m);
    await s.set('tls', { ca: cert });
    s.env.no_proxy = s.env.NO_PROXY = '';
    assert.match(await s.tested(1, 'tls', '--proxy', await serve(t, () => {})), /FAILED +no OAuth2 token: .*proxy/);
    assert.equal(to.tokenRequests, 0);
    assert.match(await s.tested(0, 'tls'), /^oauth +ok/m);
  });

  it('the deadline covers both requests and the tokens', async () => {
    const to = await partner(t);
    to.answer = async () => {
      const began = Date.now();
      to.outage = () => {};
      await until('less than half of the deadline is left', () => Date.now() > began + 1000);
      return [401];
    };
    // A stall can use up the deadline in an earlier step; then the next webhook shows it.
    let name = 'slow';
    await until('a request ends while it waits for its second token', async () => {
      to.outage = null;
      await s.add(name += '_', to, { deadline_ms: 2000, retry: [600_000] });
      await s.ping(name);
      return (await attempts(name))[0].error?.includes("before the request's deadline");
    });
    assert.equal(await jobState(name), 'waiting');
  });

  await Promise.all(running);
});

test('a dispatcher that is stopping finishes a request that waits for its token', async t => {
  const s = await sender(t), to = await partner(t);
  to.answer = async () => [200];
  to.outage = async (_, response) => {
    await until('it is stopping', () => dispatcher.log.includes('process_stopping'));
    response.end('{"access_token": "late"}');
  };
  await s.add('hook', to);
  await s.ping('hook');
  s.sh('rowbell-relay --once');
  const dispatcher = s.dispatcher();
  await until('the token request', () => to.tokenRequests === 1);
  assert.deepEqual(await dispatcher.stop(), [0, null], dispatcher.log);
  assert.deepEqual(to.requests.map(request => request.token), ['late']);
});

test('a token outlasts the loss of the database', LONG, async t => {
  const s = await sender(t), to = await partner(t);
  await s.add('hook', to);
  s.dispatcher();
  for (const count of [1, 2]) {
    await s.ping('hook');
    s.sh('rowbell-relay --once');
    await until('it is delivered', async () =>
      (await s.row("select count(distinct event_seq)::int from rowbell.attempts where class = 'delivered'")).count === count);
    await s.row(`select count(pg_terminate_backend(pid, 60000)) from pg_stat_activity
                  where datname = current_database() and application_name like 'rowbell-dispatcher%'`);
  }
  assert.equal(to.tokenRequests, 1);
});
