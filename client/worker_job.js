// worker_job.js: a job as its handler sees it, and as the worker does.
import * as database from "./worker_database.js";
import { parseExactly } from "./worker_text.js";
import { Guard } from "./worker_transaction.js";

/** @import { PoolClient } from "pg" */
/** @import * as api from "./worker.js" */
/** @import { Fetched } from "./worker_database.js" */
/** @import { InTransaction } from "./worker_transaction.js" */

// One job, from its fetch until its handler ends.
export class Task {
  /** @type {Job | undefined} set when the handler starts */
  job;
  deadline = Infinity;
  abandonAt = Infinity; // finite once its time or its lease is over
  /** @type {(() => void) | undefined} aborts it if it is late; no timer does that while a handler blocks the event loop */
  checkTime;
  /** @type {(() => void) | undefined} ends its open transaction */
  cut;
  /** @type {"lease" | "timeout" | "stop" | undefined} */
  abortedBy;
  /** @type {AbortController | undefined} made on demand, because it costs more than all else that a job needs here */
  controller;
  /** @type {Promise<unknown> | undefined} the last one that began */
  transaction;
  transactionIsOpen = false;
  completing = false; // its transaction has locked the job, or has committed
  needsRelease = false; // see schema/workers/worker_commit.sql
  begin = "begin";
  gathers = false; // see Worker.restsUntil
  fetchesAtEnd = true; // its end may unblock another job, or the worker may not hear of new ones

  /**
   * @param {Fetched} row
   * @param {number} leaseEnd never later than in the database
   * @param {import("./tracing.js").Api} [tracing] if the application traces
   */
  constructor(row, leaseEnd, tracing) {
    this.row = row;
    this.tracing = tracing;
    this.token = row[0];
    this.alone = row[7] === "true";
    this.leaseEnd = leaseEnd;
  }

  /**
   * What a handler does after its commit is not aborted, because no retry would make up for it.
   * @type {(by: Task["abortedBy"], reason: Error) => void}
   */
  abort(by, reason) {
    if (this.completing) return;
    this.abortedBy = by;
    (this.controller ??= new AbortController()).abort(reason);
  }

  throwIfAborted() {
    this.checkTime?.();
    this.controller?.signal.throwIfAborted();
  }
}

/** @implements {api.Job} */
export class Job {
  #task;

  /**
   * @param {Task} task
   * @param {InTransaction} inTransaction
   */
  constructor(task, inTransaction) {
    const [, id, type, subject, scope, json, attempt, , isLast] = task.row;
    this.#task = task;
    this.id = id;
    this.type = type;
    this.subject = subject;
    this.scope = scope;
    this.timestamp = new Date(parseInt(id.slice(0, 8) + id.slice(9, 13), 16)); // a UUIDv7 begins with it
    this.attempt = Number(attempt);
    this.isLastAttempt = isLast === "true";
    this.data = parseExactly(json);
    this.json = json;
    /** @type {api.Job["transaction"]} */
    this.transaction = (work) => transact(task, inTransaction, work);
  }

  /** @param {api.Job} job */
  static taskOf(job) {
    return /** @type {Job} */ (job).#task;
  }

  get signal() {
    return (this.#task.controller ??= new AbortController()).signal;
  }
}

/** @type {<Result>(task: Task, inTransaction: InTransaction, work: (client: PoolClient) => Result | Promise<Result>) => Promise<Result>} */
function transact(task, inTransaction, work) {
  if (task.transactionIsOpen || task.completing) throw new Error("rowbell: job.transaction completes the job, so it can be used only once");
  /** @type {Guard | undefined} */
  let guard;
  const transaction = inTransaction(async (client) => {
    guard = new Guard(client);
    try {
      task.throwIfAborted();
      const result = await work(guard.client);
      if (task.completing && !guard.doom) return result; // a serializer has completed the job
      task.throwIfAborted(); // `work` may have left early
      if (guard.doom) throw guard.doom;
      task.completing = true;
      task.needsRelease = await database.commit(client, task.token);
      return result;
    } catch (error) {
      guard.rollingBack();
      throw error;
    }
  });
  task.transaction = transaction;
  task.transactionIsOpen = true;
  transaction.then(
    () => (task.transactionIsOpen = false),
    () => {
      guard?.rollingBack(); // the commit may have failed
      task.transactionIsOpen = task.completing = false;
    },
  );
  return transaction;
}

/** @type {(handlers: Map<string, api.Handler>, job: Job) => unknown} */
export function callHandler(handlers, job) {
  const handler = handlers.get(job.type) ?? handlers.get("*");
  if (!handler) throw new Error(`rowbell: no handler for type ${job.type}; add one, or one for "*"`);
  return handler(job);
}
