// worker.js: runs handlers for the jobs of a worker subscription, in Node (docs/delivery/node.md). The API is described in worker.d.ts.
//
// The happy path: a round extends leases, reports all results since the last round, and fetches jobs for the free
// places. So the busier the worker is, the more jobs share a statement. Events only store what happened, and wake step().
//
// The failure modes: the results of a failed round are sent again, which is safe because a token works once. A handler
// whose lease cannot be extended is aborted before the lease ends. Jobs of a fetch whose answer was lost wait for the
// end of their lease. An aborted handler that does not end is abandoned: its attempt and its transaction end, and the next
// job takes its place. If abandoned handlers pile up, the worker stalls, and then stops with an error.
import { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } from "node:timers";
import { types } from "node:util";
import { inSpanOfJob, markFailed, tracingApi } from "./tracing.js";
import * as database from "./worker_database.js";
import { Job, Task, callHandler } from "./worker_job.js";
import { errorText, loggable } from "./worker_text.js";
import { inTestTransaction, inTransaction } from "./worker_transaction.js";
import { Watchdog } from "./worker_watchdog.js";

/** @import { Pool, PoolClient } from "pg" */
/** @import * as api from "./worker.js" */
/** @import { Failure, Session } from "./worker_database.js" */

export { serializer } from "./worker_serializer.js";

const DAY_MS = 86_400_000;
const FETCH_MAX = 500; // a larger batch is no cheaper
const BORROWED_MAX = 3; // clients of the pool that rounds use during a backlog
const HINT_MS = 20; // between fetches for notifications that bring no jobs, because any login can send those
const OTHERS_HINT_MS = 1000; // the same for those of other subscriptions; ours may have been added anew, with another id
const USUAL_MISSES = 2; // empty fetches after a job: with its result, and for a notification whose jobs came early
const REST_MOST_MS = 50;
const SLICE_MS = 10; // handlers that never wait must leave time for the rounds
const ABORT_MS = 5000; // how long a stop waits for aborted handlers
const ABANDON_MS = 250; // a handler that ends this soon after its abort keeps its connection
const ABANDONED_SPARE = 10; // the worker stalls at `concurrency` and this many abandoned handlers
const STALL_MS = 10_000; // then it stops
const RETRY_FIRST_MS = 100;
const RETRY_MOST_MS = 2000;

/** @type {(name: string, value: number, least: number, most: number) => void} */
function checkRange(name, value, least, most) {
  if (!Number.isInteger(value) || value < least || value > most) {
    throw new RangeError(`rowbell: ${name} must be a whole number from ${least} to ${most}, not ${typeof value} ${String(value)}`);
  }
}

export class Postpone extends Error {
  name = "Postpone";

  /** @param {number} delayMs */
  constructor(delayMs, message = "postponed") {
    super(message);
    this.delayMs = typeof delayMs === "number" ? Math.max(Math.ceil(delayMs), 0) : delayMs; // a time that has just passed means now
    checkRange("the delayMs of Postpone", this.delayMs, 0, 7 * DAY_MS);
  }
}

export class PermanentError extends Error {
  name = "PermanentError";
}

/** @type {(token: string, thrown: unknown) => Failure} */
function failureOf(token, thrown) {
  const isError = types.isNativeError(thrown); // instanceof can throw
  if (isError && thrown instanceof Postpone) return { token, error: errorText(thrown.message), delayMs: thrown.delayMs, final: false };
  return { token, error: errorText(thrown), delayMs: null, final: isError && thrown instanceof PermanentError };
}

/**
 * Runs the handler of a job, until its transaction has ended: the job is not done without that, even if the handler ignored its error.
 * @type {(handlers: Map<string, api.Handler>, task: Task, job: Job) => Promise<void>}
 */
async function handle(handlers, task, job) {
  await callHandler(handlers, job);
  if (task.transaction) await task.transaction;
}

/** The same, in a span if the application traces. @type {(subscription: string, ...rest: Parameters<typeof handle>) => Promise<void>} */
function perform(subscription, handlers, task, job) {
  const { tracing } = task;
  if (!tracing) return handle(handlers, task, job);
  return inSpanOfJob(tracing, subscription, job, task.row[11] ?? null, async (span) => {
    try {
      await handle(handlers, task, job);
      if (task.abortedBy) markFailed(tracing, span, task.controller?.signal.reason);
    } catch (thrown) {
      const error = types.isNativeError(thrown) ? thrown : undefined;
      if (!(error instanceof Postpone)) markFailed(tracing, span, error);
      throw thrown;
    }
  });
}

class Worker {
  /** @type {Task[]} */
  waiting = [];
  /** @type {Set<Task>} */
  running = new Set();
  /** @type {Set<Task>} their handlers still run */
  abandoned = new Set();
  stalledSince = Infinity;
  /** @type {{ done: string[], released: string[], failed: Failure[] }} results that the database does not have yet */
  results = { done: [], released: [], failed: [] };
  /** @type {Task | undefined} a job that may have crashed earlier workers; nothing is fetched beside it */
  suspect;

  ownRound = false;
  borrowedRounds = 0;
  extending = false; // a round is extending leases, so another one could wait for its locks
  extendWanted = false;
  asked = 0; // jobs that the rounds in flight fetch
  backlog = false; // the last fetch got all that it asked for
  fetchAt = 0;
  fetchedAt = 0;
  restEnd = 0;
  gathers = false; // as the last job that has ended
  misses = 0; // empty fetches in a row
  /** @type {string | undefined} */
  subscriptionId;
  retryAt = 0;
  retryMs = RETRY_FIRST_MS;
  sliceEnd = 0;
  woken = false;
  /** @type {NodeJS.Timeout | undefined} */
  timer;

  abortAt = Infinity; // finite once it is stopping
  finished = false;
  /** @type {unknown} why it stops by itself */
  fatal;

  /**
   * @param {Pool} pool
   * @param {string} subscription
   * @param {Map<string, api.Handler>} handlers
   * @param {Required<Omit<api.WorkerOptions, "directUrl">> & { directUrl?: string }} options
   */
  constructor(pool, subscription, handlers, options) {
    this.pool = pool;
    this.subscription = subscription;
    this.handlers = handlers;
    this.options = options;
    this.capacity = options.concurrency + options.prefetch;
    // With prefetch, rounds share the places: the database works on one batch while the handlers work on another.
    this.fetchMost = Math.min(FETCH_MAX, Math.max(options.concurrency, Math.floor(this.capacity / 2)));
    this.connection = new database.OwnConnection(
      pool,
      options.directUrl,
      (ids) => this.fetchSoon(ids),
      (error) => {
        if (!this.ownRound) this.report(error); // otherwise the round fails with it
        this.fetchSoon();
      },
    );
    /** @param {Error} error */
    this.onPoolError = (error) => this.report(error); // without a listener, a closed idle client would end the process
    pool.on("error", this.onPoolError);
    this.watch = setInterval(() => this.enforceLimits(), Math.min(options.leaseMs / 12, options.timeoutMs / 4, ABANDON_MS));
    if (options.timeoutMs !== Infinity) this.watchdog = new Watchdog(subscription, options.timeoutMs + STALL_MS, (error) => this.report(error));
    /** @type {Promise<void>} */
    this.done = new Promise((resolve, reject) => (this.settle = () => (this.fatal ? reject(this.fatal) : resolve())));
    this.wake();
  }

  get stopping() {
    return this.abortAt !== Infinity;
  }

  get unreported() {
    return this.results.done.length + this.results.released.length + this.results.failed.length;
  }

  get stalled() {
    return this.abandoned.size >= this.options.concurrency + ABANDONED_SPARE;
  }

  get busy() {
    // An abandoned handler may be cleaning up, or doing what follows its commit.
    const awaited = [...this.abandoned].some((task) => task.completing || performance.now() < task.abandonAt + ABORT_MS);
    return this.running.size > 0 || awaited || this.unreported > 0 || this.ownRound || this.borrowedRounds > 0;
  }

  /** @type {(error: unknown, job?: Job) => Promise<void>} */
  async report(error, job) {
    try {
      await this.options.onError(error, job);
    } catch (thrown) {
      console.error(`rowbell: onError failed with ${errorText(thrown)}, for ${errorText(error)}`);
    }
  }

  // ---- handlers

  startHandlers() {
    if (this.stalled) this.releaseWaiting();
    while (this.waiting.length > 0 && this.running.size < this.options.concurrency) {
      const now = performance.now();
      if (now > this.sliceEnd) return this.wake();
      const task = /** @type {Task} */ (this.waiting.shift());
      if (this.leaseIsOver(task, now)) {
        this.release(task);
      } else {
        this.running.add(task);
        this.run(task);
      }
    }
  }

  /** @param {Task} task */
  async run(task) {
    /** @type {Failure | undefined} */
    let failure;
    try {
      await undefined; // a handler that throws at once must not start the next one from within startHandlers
      task.deadline = performance.now() + this.options.timeoutMs;
      task.checkTime = () => this.checkTime(task);
      task.job = new Job(task, (work) => inTransaction(this.pool, this.connection.beginWithLimits(task.begin, this.options.timeoutMs), task, work));
      this.watchdog?.feed(true);
      await perform(this.subscription, this.handlers, task, task.job);
    } catch (thrown) {
      if (task.transaction) await task.transaction.catch(() => {});
      failure = failureOf(task.token, thrown);
      if (!task.abortedBy && (failure.delayMs === null || task.completing)) this.report(thrown, task.job);
    }

    if (this.abandoned.delete(task)) return this.wake();
    if (!task.completing) this.checkTime(task);
    this.endAttempt(task, task.completing ? undefined : failure);
  }

  /**
   * An aborted handler may have left early without an error. After a lost lease, the next fetch logs the attempt as lost.
   * The database ignores a failure after a commit.
   * @type {(task: Task, failure: Failure | undefined) => void}
   */
  endAttempt(task, failure) {
    if (task.abortedBy !== "lease") {
      if (task.abortedBy === "timeout") failure = failureOf(task.token, task.controller?.signal.reason);
      if (task.abortedBy === "stop") this.results.released.push(task.token);
      else if (failure) this.results.failed.push(failure);
      else if (!task.completing) this.results.done.push(task.token);
      else if (task.needsRelease) this.results.released.push(task.token);
    }
    this.running.delete(task);
    if (task === this.suspect) this.suspect = undefined;
    if (task.fetchesAtEnd) this.fetchAt = 0;
    this.gathers = task.gathers;
    this.startHandlers();
    this.wake();
  }

  /** @type {(task: Task, by: Task["abortedBy"], reason: string) => void} */
  abort(task, by, reason) {
    if (task.abortedBy || task.abandonAt !== Infinity) return;
    const error = new Error(`rowbell: ${reason}`);
    if (by !== "stop") task.abandonAt = performance.now() + ABANDON_MS;
    task.abort(by, error);
    if (by !== "stop") this.report(error, task.job);
  }

  get timeoutReason() {
    return `the handler did not finish within timeoutMs (${this.options.timeoutMs})`;
  }

  /** @param {Task} task */
  checkTime(task) {
    if (task.deadline !== Infinity && performance.now() > task.deadline) this.abort(task, "timeout", this.timeoutReason);
  }

  /** @param {Task} task */
  abandon(task) {
    task.cut?.();
    this.abandoned.add(task);
    this.endAttempt(task, failureOf(task.token, new Error(`rowbell: ${this.timeoutReason}`)));
  }

  /** @param {number} now */
  checkStall(now) {
    this.stalledSince = this.stalled ? Math.min(this.stalledSince, now) : Infinity;
    if (this.stopping || now < this.stalledSince + STALL_MS) return;
    const advice = "Restart the process, and pass job.signal to the calls of your handlers";
    this.giveUp(new Error(`rowbell: the worker stops, because ${this.abandoned.size} aborted handlers do not end. ${advice}`));
  }

  // ---- leases

  /** The last sixth is the time for an aborted handler to end. @type {(task: Task, now: number) => boolean} */
  leaseIsOver(task, now) {
    return now > task.leaseEnd - this.options.leaseMs / 6;
  }

  /** The lease of an aborted handler runs out, so that one which never ends does not keep its job. @param {number} now */
  leasesToExtend(now) {
    const before = now + (this.options.leaseMs * 2) / 3;
    return [...this.running, ...this.waiting].filter((task) => task.leaseEnd < before && task.leaseEnd > 0 && !task.abortedBy && !task.completing);
  }

  enforceLimits() {
    const now = performance.now();
    for (const task of this.running) {
      this.checkTime(task);
      if (now >= task.abandonAt) this.abandon(task);
      else if (this.leaseIsOver(task, now) && !task.completing) this.abort(task, "lease", "the lease could not be extended");
    }
    this.checkStall(now);
    this.watchdog?.feed(this.running.size + this.abandoned.size > 0);
    this.extendWanted = this.leasesToExtend(now).length > 0;
    if (this.extendWanted || this.stopping) this.wake();
  }

  /** @param {Session} session */
  async extendLeases(session) {
    const sentAt = performance.now();
    const tasks = this.leasesToExtend(sentAt);
    this.extendWanted = false;
    if (tasks.length === 0) return;
    this.extending = true;
    const tokens = tasks.map((task) => task.token);
    const lost = await database.extend(session, tokens, this.options.leaseMs).finally(() => (this.extending = false));
    for (const task of tasks) task.leaseEnd = lost.has(task.token) ? 0 : sentAt + this.options.leaseMs;
    if (lost.size > 0) this.enforceLimits();
  }

  // ---- rounds

  freePlaces() {
    if (this.stopping || this.suspect || this.stalled) return 0;
    return Math.min(this.fetchMost, this.capacity - this.running.size - this.waiting.length - this.asked);
  }

  /**
   * A serializer's fetch costs the database as much as one of its jobs. So in a backlog, the next one waits until half
   * of the places are free, but no longer than the last one took.
   */
  get restsUntil() {
    return this.gathers && this.backlog && this.running.size + this.waiting.length > this.capacity / 2 ? this.restEnd : 0;
  }

  /** Only for a whole batch. Smaller ones wait for the own connection, and grow meanwhile. */
  wantsAnotherRound() {
    const allowed = this.options.prefetch > 0 && this.ownRound && this.borrowedRounds < BORROWED_MAX && !this.extending;
    return allowed && this.backlog && this.freePlaces() === this.fetchMost;
  }

  /** @param {string[]} [ids] the subscriptions that a notification names */
  fetchSoon(ids) {
    const isForOthers = ids && this.subscriptionId && !ids.includes(this.subscriptionId);
    const waitMs = isForOthers ? OTHERS_HINT_MS : this.misses > USUAL_MISSES ? HINT_MS : 0;
    this.fetchAt = Math.min(this.fetchAt, this.fetchedAt + waitMs);
    this.wake();
  }

  /** @type {(session: Session, done: string[], most: number) => Promise<void>} */
  async completeAndFetch(session, done, most) {
    const sentAt = (this.fetchedAt = performance.now());
    this.fetchAt = sentAt + this.options.pollMs;
    const tracing = await tracingApi();
    const { rows, hasMore, subscriptionId } = await database.next(session, this.subscription, done, most, this.options.leaseMs, Boolean(tracing));
    this.subscriptionId = subscriptionId;
    for (const row of rows) {
      const task = new Task(row, sentAt + this.options.leaseMs, tracing);
      task.fetchesAtEnd = hasMore || !this.connection.listens;
      if (task.alone && this.suspect) {
        this.results.released.push(task.token); // two rounds have each fetched one
        continue;
      }
      if (task.alone) this.suspect = task;
      this.waiting.push(task);
    }
    const now = performance.now();
    this.restEnd = now + Math.min(now - sentAt, REST_MOST_MS);
    this.backlog = rows.length === most;
    this.misses = rows.length > 0 ? 0 : this.misses + 1;
    if (hasMore) this.fetchAt = 0;
  }

  /** @param {boolean} borrowed it uses a client of the pool, and not the worker's own connection */
  async round(borrowed) {
    const results = this.results;
    const isDue = borrowed || results.released.length > 0 || this.fetchAt <= performance.now();
    const most = isDue ? this.freePlaces() : 0;
    this.results = { done: [], released: [], failed: [] };
    this.asked += most;
    if (borrowed) this.borrowedRounds++;
    else this.ownRound = true;
    /** @param {Session} client */
    const exchange = async (client) => {
      const session = this.connection.readCommitted(client);
      if (!borrowed && this.extendWanted) await this.extendLeases(session);
      if (results.failed.length > 0) await database.fail(session, results.failed);
      if (results.released.length > 0) await database.release(session, results.released);
      if (most > 0 && !this.stopping) await this.completeAndFetch(session, results.done, most);
      else if (results.done.length > 0) await database.complete(session, results.done);
    };
    try {
      if (borrowed) await database.borrow(this.pool, exchange);
      else await exchange(this.connection.client ?? (await this.connection.open()));
      this.retryMs = RETRY_FIRST_MS;
    } catch (error) {
      if (!borrowed) this.connection.close();
      this.roundFailed(error, results);
    }
    this.asked -= most;
    if (borrowed) this.borrowedRounds--;
    else this.ownRound = false;
    if (!this.stopping) this.resumeHandlers();
    this.wake(); // after the handlers that end at once, so that one round has all their results
  }

  /** @type {(error: unknown, results: Worker["results"]) => void} */
  roundFailed(error, { done, released, failed }) {
    if (this.finished) return;
    // The subscription, a right or the schema is missing. A login that worked before may work again, as after a failover.
    const refused = error instanceof database.InvalidUrl || (this.connection.hasConnected ? /^(42|3F)/ : /^(42|3F|28|3D)/).test(database.sqlState(error));
    if (!refused || !this.fatal) {
      // After a first refusal, the results may still be stored without the fetch.
      const later = this.results;
      this.results = { done: done.concat(later.done), released: released.concat(later.released), failed: failed.concat(later.failed) };
    }
    if (refused && !this.fatal) return this.giveUp(error);
    this.report(error);
    this.backlog = false;
    this.fetchAt = 0;
    this.retryAt = performance.now() + this.retryMs * (0.5 + Math.random() / 2);
    this.retryMs = Math.min(this.retryMs * 2, RETRY_MOST_MS, this.options.leaseMs / 6);
  }

  // ---- the loop

  resumeHandlers() {
    this.sliceEnd = performance.now() + SLICE_MS;
    this.startHandlers();
  }

  wake() {
    if (this.woken) return;
    this.woken = true;
    setImmediate(() => {
      this.woken = false;
      if (!this.finished) this.step();
    });
  }

  step() {
    const now = performance.now();
    let wakeAt = Infinity;
    /** True if the time has come. Otherwise step() runs again at that time. @param {number} at */
    const isDue = (at) => at <= now || ((wakeAt = Math.min(wakeAt, at)), false);

    if (this.stopping) {
      this.releaseWaiting();
      if (!this.busy || isDue(this.abortAt + ABORT_MS)) return this.finish();
      if (isDue(this.abortAt)) for (const task of this.running) this.abort(task, "stop", "the worker is stopping");
    }
    this.resumeHandlers();

    const fetchAt = Math.max(this.fetchAt, this.restsUntil);
    if (!this.ownRound && isDue(this.retryAt) && (this.unreported > 0 || this.extendWanted || (this.freePlaces() > 0 && isDue(fetchAt)))) {
      this.round(false);
    }
    while (this.wantsAnotherRound() && database.hasSpareClient(this.pool)) this.round(true);

    clearTimeout(this.timer);
    if (wakeAt !== Infinity) this.timer = setTimeout(() => this.wake(), wakeAt - now);
  }

  /** @param {Task} task */
  release(task) {
    this.results.released.push(task.token);
    if (task === this.suspect) this.suspect = undefined;
    this.wake();
  }

  releaseWaiting() {
    for (const task of this.waiting.splice(0)) this.release(task);
  }

  stop(graceMs = 20_000) {
    checkRange("graceMs", graceMs, 0, DAY_MS);
    this.abortAt = Math.min(this.abortAt, performance.now() + graceMs);
    this.releaseWaiting();
    this.wake();
    return this.done;
  }

  /** It also reports the error, because nobody may be waiting for `done`. @param {unknown} error */
  giveUp(error) {
    this.fatal = error;
    this.stop();
    this.report(error);
  }

  finish() {
    if (this.busy || this.abandoned.size > 0) {
      this.report(new Error("rowbell: stopped before every handler ended and every result was stored; unfinished jobs run again"));
    }
    this.finished = true;
    for (const task of this.running) task.cut?.();
    this.watchdog?.close();
    clearInterval(this.watch);
    clearTimeout(this.timer);
    this.connection.close();
    this.pool.off("error", this.onPoolError);
    this.settle?.();
  }
}

/** @type {(called: string, subscription: string, handlers: api.Handlers) => Map<string, api.Handler>} */
function checkedHandlers(called, subscription, handlers) {
  if (typeof subscription !== "string" || !/^[\w.-]+$/.test(subscription)) {
    throw new TypeError(`rowbell: the second argument of ${called} must be the name of a worker subscription`);
  }
  const byType = new Map(Object.entries(handlers ?? {}));
  if (byType.size === 0) throw new TypeError(`rowbell: ${called} needs handlers, such as { "user.signed_up": (job) => ... }`);
  for (const [type, handler] of byType) {
    if (typeof handler !== "function") throw new TypeError(`rowbell: the handler for ${type} is not a function`);
    if (type !== "*" && type.includes("*")) throw new TypeError(`rowbell: ${type} is a pattern; name each type, or use "*" for all others`);
  }
  return byType;
}

/** @type {(pool: Pool, subscription: string, handlers: api.Handlers, options?: api.WorkerOptions) => api.Worker} */
export function startWorker(pool, subscription, handlers, options = {}) {
  if (!pool?.options || !("Client" in pool)) throw new TypeError("rowbell: the first argument of startWorker must be a pg.Pool");
  const byType = checkedHandlers("startWorker", subscription, handlers);

  /** @type {(error: unknown, job?: api.Job) => void} */
  const log = (error, job) => console.error("rowbell worker %s%s:", subscription, job ? `, ${job.type} ${job.id}` : "", loggable(error));
  const { concurrency = 1, prefetch = 0, leaseMs = 60_000, timeoutMs = Infinity, pollMs = 1000, directUrl, onError = log, ...unknown } = options;
  for (const name in unknown) {
    throw new TypeError(`rowbell: there is no option ${name}; there are concurrency, prefetch, leaseMs, timeoutMs, pollMs, directUrl, onError`);
  }
  checkRange("concurrency", concurrency, 1, 10_000);
  checkRange("prefetch", prefetch, 0, 10_000);
  checkRange("leaseMs", leaseMs, 1000, DAY_MS);
  checkRange("pollMs", pollMs, 10, DAY_MS);
  if (timeoutMs !== Infinity) checkRange("timeoutMs", timeoutMs, 10, 7 * DAY_MS);
  if (typeof onError !== "function") throw new TypeError("rowbell: onError must be a function");

  const worker = new Worker(pool, subscription, byType, { concurrency, prefetch, leaseMs, timeoutMs, pollMs, directUrl, onError });
  return { done: worker.done, stop: ({ graceMs } = {}) => worker.stop(graceMs) };
}

/** @type {(client: PoolClient, subscription: string, handlers: api.Handlers, options?: api.RunJobsOptions) => Promise<api.Job[]>} */
export async function runJobs(client, subscription, handlers, { committed = false, database: name, ...unknown } = {}) {
  if (typeof client?.query !== "function" || "totalCount" in client) {
    throw new TypeError("rowbell: the first argument of runJobs must be the pg client that has the test's transaction, not a pool");
  }
  const byType = checkedHandlers("runJobs", subscription, handlers);
  for (const option in unknown) throw new TypeError(`rowbell: there is no option ${option}; there are committed, database`);

  const isOpen = await database.hasTransaction(client);
  const tracing = await tracingApi();
  const jobs = [];
  for (;;) {
    await database.makeJobs(client, name ?? null, committed || !isOpen);
    const [row] = (await database.next(client, subscription, [], 1, DAY_MS, Boolean(tracing))).rows;
    if (!row) return jobs;
    const task = new Task(row, Infinity, tracing);
    const job = new Job(task, (work) => inTestTransaction(client, isOpen, work));
    jobs.push(job);
    try {
      await perform(subscription, byType, task, job);
      if (!task.transaction) await database.completeStrictly(client, task.token);
      if (task.needsRelease) await database.release(client, [task.token]);
    } catch (thrown) {
      await task.transaction?.catch(() => {});
      const failure = failureOf(task.token, thrown);
      const stored = database.fail(client, [failure]);
      if (failure.delayMs === null || task.completing) {
        await stored.catch(() => {}); // the handler may have broken the test's transaction
        throw thrown;
      }
      await stored;
    }
  }
}
