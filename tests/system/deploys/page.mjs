// A page that follows the stream, through a gateway that runs only while the page is open.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { get } from 'node:http';
import { until } from '../../support/world.mjs';

const GATEWAY = ['--listen', '127.0.0.1:0', '--auth', 'none', '--outage-grace', '10m'];

export class Page {
  /** @type {{child: import('node:child_process').ChildProcess, closed: Promise<unknown>} | undefined} */
  #gateway;
  #received = ''; // on the latest connection
  #fetched = ''; // the snapshot in which the page would have fetched its data

  /**
   * @param {(sql: string) => Promise<any[]>} sql a superuser's session of its own
   * @param {NodeJS.ProcessEnv} env of the gateway
   */
  constructor(sql, env) {
    this.sql = sql;
    this.env = env;
  }

  /** @returns {{event: string, data: string, id: string}[]} */
  #messages() {
    return [...this.#received.matchAll(/^event: (\w+)\ndata: (.*)\nid: (\d+)\n\n/gm)].map(([, event, data, id]) => ({ event, data, id }));
  }

  /**
   * Starts the gateway, unless it runs, and connects. A position from before the stream was off must get a reset.
   * @returns {Promise<void>}
   */
  async open() {
    if (this.#gateway) return;
    const child = spawn('rowbell-gateway', GATEWAY, { env: this.env, stdio: ['ignore', 'ignore', 'pipe'] });
    this.#gateway = { child, closed: once(child, 'close') };
    let log = '';
    child.stderr.on('data', text => { log += text; });
    const address = () => /\blisten=(\S+)\s/.exec(log)?.[1], position = this.#messages().at(-1)?.id;
    await until('the gateway serves', address);
    const [response] = await once(get(`http://${address()}/events?last_event_id=${position ?? 0}`).on('error', () => {}), 'response');
    this.#received = '';
    response.on('data', (/** @type {Buffer} */ text) => { this.#received += text; });
    await until('the page has a position', () => this.#messages().length > 0);
    [{ snapshot: this.#fetched }] = await this.sql('select pg_current_snapshot() as snapshot');
    assert.equal(this.#messages()[0].event, position ? 'reset' : 'ping');
  }

  /** @returns {Promise<void>} */
  async stopGateway() {
    this.#gateway?.child.kill('SIGKILL');
    await this.#gateway?.closed;
    this.#gateway = undefined;
  }

  /**
   * Stops the gateway and turns the stream off. That is refused until the gateway's session has ended.
   * @returns {Promise<void>}
   */
  async close() {
    await this.stopGateway();
    await until('the stream is off', () => this.sql('select rowbell.set_stream(false)').catch(error => assert.match(error.code, /55006|55P03/)));
    assert.deepEqual(await this.sql(`select event_seq from rowbell.job_states join rowbell.streams using (subscription_id)
                                     union all select event_seq from rowbell.stream_log`), []);
  }

  /**
   * G5: the page gets every change that its fetch did not see, but of a net table only the net changes.
   * @returns {Promise<void>}
   */
  async check() {
    const read = () => this.sql(`select l.position from rowbell.events e left join rowbell.stream_log l on l.event_seq = e.seq
      where rowbell.event_kind(e) in ('row', 'collection') and not pg_visible_in_snapshot(e.xact, '${this.#fetched}')
        and not rowbell.event_is_covered(e)`);
    await until('the page has every change', async () => (await read()).every(({ position }) => this.#received.includes(`id: ${position}\n`)));
    assert.deepEqual(this.#messages().slice(1).filter(({ event }) => event === 'reset'), []);
  }
}
