// One test's installation: a database, a relay and dispatchers.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import { eventually } from '../../../schema/status/night/installation.mjs';
import { Fleet } from '../../../system/reconcile/fleet.mjs';
import { withSession } from '../../../system/reconcile/servers.mjs';

const { ROWBELL_TEST_PG: server, ROWBELL_TEST_BIN: binaries, ROWBELL_TEST_LOGS: logs } = process.env;
const administer = statement => withSession(`${server}/postgres`, session => session.query(statement));
let sites = 0;

export class Site {
  #name = `t_kafka_${process.pid}_${++sites}`;
  #environment = { ...process.env, DATABASE_URL: `${server}/${this.#name}`, ROWBELL_SECRET_KEY: randomBytes(32).toString('base64') };
  fleet = new Fleet(logs, this.#environment);

  static async open(test) {
    const site = new Site();
    await administer(`create database ${site.#name} template rowbell_template`);
    test.after(async () => {
      site.fleet.kill();
      await administer(`drop database ${site.#name} with (force)`);
      assert.deepEqual(site.fleet.problems, []);
    });
    await site.sql(`select rowbell.declare_type('order.paid', webhook => true)`);
    site.fleet.start(`relay-${site.#name}`, `${binaries}/relay/rowbell-relay`, []);
    await site.startDispatcher('dispatcher');
    return site;
  }

  async startDispatcher(name) {
    this.fleet.start(`${name}-${this.#name}`, `${binaries}/dispatcher/rowbell-dispatcher`, ['--lanes', 'broker', '--allow-egress', '127.0.0.1']);
    await this.fleet.ready(`${name}-${this.#name}`);
  }

  sql(text, values) {
    return withSession(this.#environment.DATABASE_URL, async session => (await session.query(text, values)).rows);
  }

  async rowbell(...words) {
    return (await promisify(execFile)(`${binaries}/cli/rowbell`, words, { env: this.#environment })).stdout;
  }

  subscribe(name, url, ...flags) {
    return this.rowbell('subscription', 'add', 'kafka', name, url, ...(flags.includes('--type') ? [] : ['--type', 'order.*']), ...flags);
  }

  // Records [subject, data] pairs in one transaction. Returns each event's id and version.
  record(...events) {
    return this.sql(`select id, rowbell.event_seq(id)::text as version
                       from jsonb_array_elements($1) e, rowbell.record('order.paid', e ->> 0, coalesce(e -> 1, '{}')) id`, [JSON.stringify(events)]);
  }

  async health(name) {
    return (await this.sql('select * from rowbell.subscription_health where name = $1', [name]))[0];
  }

  // Waits until all events are fanned out, and the only jobs left are those of these versions, poisoned.
  settles(poisoned = []) {
    return eventually(async () => {
      const jobs = await this.sql(`select seq::text as version, 'pending' as state, null as error from rowbell.events where fanned_out_at is null
                                   union all
                                   select j.event_seq::text, j.state, h.last_error
                                     from rowbell.job_states j join rowbell.subscription_health h on h.id = j.subscription_id
                                    where h.kind = 'broker'`);
      assert.deepEqual(jobs.map(job => `${job.version} ${job.state}`).sort(), poisoned.map(version => `${version} poisoned`).sort(),
        `jobs are left: ${JSON.stringify(jobs.slice(0, 5))}`);
    });
  }

  // Waits until the subscription says why it fails. It must still have its `count` jobs, and none of them poisoned.
  async holds(name, count, reason) {
    await eventually(async () => assert.match((await this.health(name)).last_error ?? '', reason));
    const jobs = await this.sql('select state from rowbell.job_states where subscription_id = $1', [(await this.health(name)).id]);
    assert.deepEqual(jobs.map(job => job.state === 'poisoned'), Array(count).fill(false));
  }
}
