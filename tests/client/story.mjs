// A story for a live page: a row changes, while a seed decides when the stream and the API answer or fail.
// The row's value is a version that counts up, and is also the stream's position. Stories run in Node and Chromium.
import assert from 'node:assert/strict';
import { Dice } from '../support/dice.mjs';
import { World } from './world.mjs';

const CHAPTERS = ['disorder', 'calm', 'rush', 'calm', 'disorder', 'calm', 'disorder', 'calm'];
const BUSY_ROUNDS = 4;
const QUIET_MS = 36_000; // longer than any backoff, timeout or spread

export class Story {
  world = new World();
  host = this.world.tab({ sharing: false }).host;
  version = 1;
  requests = []; // in flight, oldest first
  requestCount = 0;
  mostInFlight = 0;
  lastShown = 0;
  trace = [];

  constructor(seed) {
    this.dice = new Dice(seed);
    this.world.position = String(this.version);
    this.isStreamUp = this.dice.chance(0.5);
    this.world.accept = () => this.isStreamUp;
  }

  // Gives the page and its libraries the story's clock and stream. Returns a function that undoes it.
  replaceGlobals() {
    const { setTimeout, clearTimeout, EventSource } = this.host;
    const timeout = ms => {
      const controller = new AbortController();
      setTimeout(() => controller.abort(), ms);
      return controller.signal;
    };
    this.host.reportError = error => this.trace.push(`(${error.message})`);
    const originals = [
      [globalThis, { setTimeout, clearTimeout, EventSource, reportError: this.host.reportError }],
      [Date, this.host.Date],
      [Math, { random: this.host.Math.random }],
      [AbortSignal, { timeout }],
    ].flatMap(([object, members]) => Object.entries(members).map(([name, value]) => {
      const original = object[name];
      object[name] = value;
      return () => (object[name] = original);
    }));
    return () => originals.forEach(restore => restore());
  }

  // The page's API. It reads the row at once and answers when the story says so, which is the worst case.
  read(signal) {
    return new Promise((resolve, reject) => {
      const { version } = this;
      const end = () => (this.requests = this.requests.filter(other => other !== request));
      const request = {
        answer: () => (end(), resolve(version)),
        fail: () => (end(), reject(new Error('the request failed'))),
      };
      signal?.addEventListener('abort', request.fail);
      this.requests.push(request);
      this.requestCount++;
      this.mostInFlight = Math.max(this.mostInFlight, this.requests.length);
      this.trace.push(`(reads ${version})`);
    });
  }

  get answerable() {
    return this.requests.filter(request => !request.hangs);
  }

  // ---- steps ----

  write() {
    this.world.position = String(++this.version);
  }

  deliver() {
    for (const source of this.world.open) {
      const position = Number(source.lastId || source.query.last_event_id);
      for (let id = position + 1; id <= this.version; id++) source.change(String(id), this.page.key?.(id));
    }
  }

  randomSteps() {
    const { dice, world, page } = this;
    const request = () => dice.pick(this.answerable);
    const change = () => (this.write(), this.deliver());
    const answer = () => request()?.answer();
    const wait = () => world.pass(dice.pick([1, 100, 250, 600, 3000]));
    const reset = () => world.open.forEach(source => source.send('reset', { reason: 'replay_limit' }, world.position));
    return [
      ...Object.entries({ change, answer, wait }).flatMap(step => [step, step, step]),
      ['write', () => this.write()],
      ['deliver', () => this.deliver()],
      ['fail', () => request()?.fail()],
      ['disconnect', () => world.open.forEach(source => source.fail(2))],
      ['toggle the stream', () => (this.isStreamUp = !this.isStreamUp)],
      ...page.key ? [] : [['reset', reset]],
      ...page.hasTimeout ? [['hang', () => Object.assign(request() ?? {}, { hangs: true })]] : [],
      ...Object.entries(page.steps ?? {}),
    ];
  }

  async step(name, run) {
    this.trace.push(name);
    await run();
    await this.world.pass(0);
    await this.page.rendered?.();
    const shown = this.page.shown();
    if (!shown) return;
    assert.ok(shown >= this.lastShown, `the page went back from version ${this.lastShown} to ${shown}`);
    this.lastShown = shown;
  }

  // ---- chapters ----

  async disorder() {
    const steps = this.randomSteps();
    for (let left = this.dice.pick([3, 6, 12, 40]); left > 0; left--) await this.step(...this.dice.pick(steps));
  }

  // The changes stop and everything works. No later change can make up for a lost one.
  async calm() {
    this.isStreamUp = true;
    await this.page.calm?.();
    const finish = async () => {
      this.deliver();
      for (const source of this.world.open) if (source.query.ping) source.send('ping');
      for (let left = 20; left > 0 && this.answerable.length > 0; left--) {
        await this.step('answer', () => this.dice.pick(this.answerable).answer());
      }
    };
    let countBefore;
    for (const ms of [0, QUIET_MS, 6000, 6000, 6000]) {
      countBefore = this.requestCount;
      await this.step(`calm for ${ms} ms`, () => this.world.pass(ms));
      await this.step('finish', finish);
    }
    assert.ok(this.page.shown() === this.version, `the page ends with version ${this.page.shown()} of ${this.version}`);
    assert.ok(this.page.polls || this.requestCount === countBefore, 'the page keeps fetching without a change');
  }

  // Each request is slow: it is answered only after further changes.
  async rush() {
    const busyChange = () => this.step('busy change', () => (this.write(), this.deliver(), this.world.pass(300)));
    for (let round = 0; round < BUSY_ROUNDS; round++) {
      const before = this.page.shown();
      let request;
      for (let left = this.dice.pick([3, 4]); left > 0; left--) {
        request ??= this.answerable[0];
        await busyChange();
      }
      await this.step('slow answer', () => request?.answer());
      // The first request may be older than the rush.
      assert.ok(round === 0 || this.page.shown() > before, `the page stays at version ${before} on a busy table`);
    }
    // The last change comes during a request, and the user acts during the request that follows.
    await busyChange();
    await busyChange();
    await this.step('answer', () => this.answerable[0]?.answer());
    if (this.page.steps) await this.step(...this.dice.pick(Object.entries(this.page.steps)));
  }

  // `page` has:
  //   shown()     the version on display
  //   steps       what its user may do at any time, by name; calm() then brings the row back on display
  //   rendered()  waits for a framework
  //   key(id)     for a page that lists changes and fetches nothing: the key of a change
  //   hasTimeout  it gives up a request that hangs
  //   polls       it fetches without a change
  //   overlaps    its own steps may start a second request
  async play(page) {
    this.page = page;
    try {
      await this.step('load', () => {});
      if (page.key) await this.step('open', () => ((this.isStreamUp = true), this.world.pass(QUIET_MS)));
      if (page.key) await this.step('write', () => this.write());
      for (const chapter of CHAPTERS) await this[chapter]();
      assert.ok(page.overlaps || this.mostInFlight <= 1, `${this.mostInFlight} requests were in flight at once`);
    } catch (error) {
      throw new Error(`${error.message}\nsteps: ${this.trace.join(', ')}`, { cause: error });
    }
  }
}

// Calls play(seed) for seeds 1 to `count`, or for those that dev/test was given.
export async function forEachSeed(path, count, play) {
  const { ROWBELL_TEST_SEED: only, ROWBELL_TEST_SEEDS: length = count } = process.env;
  for (const seed of only ? [Number(only)] : Array.from({ length }, (_, i) => i + 1)) {
    await play(seed).catch(error => assert.fail(`dev/test ${path} --seed ${seed} fails: ${error.stack}`));
  }
}
