import type { Pool, PoolClient } from "pg";

export interface Job<Data = any> {
  /** The event's id. It is the same in each attempt, so use it as an idempotency key. */
  readonly id: string;
  readonly type: string;
  readonly subject: string;
  readonly scope: string | null;
  readonly timestamp: Date;
  /** From 1. */
  readonly attempt: number;
  /** True if the job has no retries left, so that an error poisons it. */
  readonly isLastAttempt: boolean;
  /** An integer beyond Number.MAX_SAFE_INTEGER is a bigint. */
  readonly data: Data;
  /** `data` as text, with every digit of its decimals. */
  readonly json: string;
  /**
   * Aborted when the lease cannot be extended, after `timeoutMs`, and when the grace of `stop` is over. The job then
   * runs again, whatever the handler returns, unless its transaction has committed.
   */
  readonly signal: AbortSignal;
  /**
   * Runs `work` and completes the job in one transaction, on a client of the pool. So the writes of `work` commit
   * exactly once. Use only this client in it. It refuses a commit. If the handler's last
   * transaction has failed, the attempt fails, even if the handler returns.
   */
  readonly transaction: <Result>(work: (client: PoolClient) => Result | Promise<Result>) => Promise<Result>;
}

/** Returning completes the job. Throwing makes it follow its retry schedule. */
export type Handler<Data = any> = (job: Job<Data>) => unknown;

/** A handler for each event type. "*" gets all other types. */
export type Handlers<Events = Record<string, any>> = { [Type in keyof Events]: Handler<Required<Events>[Type]> };

/** A job of any of these types. Its `type` tells which `data` it has. */
export type JobOf<Events> = { [Type in keyof Events]-?: Job<Required<Events>[Type]> & { readonly type: Type } }[keyof Events];

/** Handlers for some of the types, and "*" for the others. */
export type SomeHandlers<Events> = "*" extends keyof Events
  ? never
  : Partial<Handlers<Events>> & { "*": (job: JobOf<Events>) => unknown };

export interface WorkerOptions {
  /** How many handlers run at once. Default: 1. */
  concurrency?: number;
  /** How many more jobs may be leased, and wait here for a handler. Default: 0. */
  prefetch?: number;
  /** How long the jobs of a dead process stay leased. Leases are extended after a third of it. Default: 60,000. */
  leaseMs?: number;
  /** A handler that takes longer is aborted, its transaction is ended, and its attempt fails. Default: no limit. */
  timeoutMs?: number;
  /** The time between fetches while the queue is empty and no notification comes. Default: 1,000. */
  pollMs?: number;
  /** Where the worker's own connection goes, if the pool leads to a pooler. Without it, the worker only polls there. */
  directUrl?: string;
  /** Gets the errors of handlers, with their job, and those of connections. Default: console.error. */
  onError?: (error: unknown, job?: Job) => void;
}

export interface Worker {
  /**
   * Resolves when the worker has stopped. Rejects if it stopped by itself, because the subscription, a right or the
   * schema is missing, its URL or first login was refused, or too many handlers hang. It outlasts all other errors.
   */
  readonly done: Promise<void>;
  /**
   * Fetches no more, gives back the jobs that have not started, and waits for the others. After `graceMs` (20,000) it
   * aborts them, and waits at most 5 s more. Returns `done`. The pool stays open.
   */
  stop(options?: { graceMs?: number }): Promise<void>;
}

/** Throw it to run the job again after `delayMs`, at most 7 days. That uses no retry and is not a failure. */
export class Postpone extends Error {
  constructor(delayMs: number, message?: string);
  readonly delayMs: number;
}

/** Throw it to poison the job at once. */
export class PermanentError extends Error {}

/**
 * Works on the jobs of a worker subscription. It opens one connection of its own, with the settings of the pool.
 * `rowbell generate types` writes `Events`.
 */
export function startWorker<Events = Record<string, any>>(
  pool: Pool,
  subscription: string,
  handlers: Handlers<NoInfer<Events>> | NoInfer<SomeHandlers<Events>>,
  options?: WorkerOptions,
): Worker;

/**
 * Makes the handler of a tracked type such as `order.written`, which records `order.created`, `order.updated` and
 * `order.deleted`. The subscription needs the option `serializer`.
 * @param load Returns the row with this key if it belongs to this tenant, or else nothing. A key of several columns is a list.
 * @param serialize Returns the body: JSON as text, or a value for JSON.stringify.
 */
export function serializer<Row, Key extends string | string[] = string>(
  load: (client: PoolClient, key: Key, tenant: string | null) => Row | null | undefined | Promise<Row | null | undefined>,
  serialize: (client: PoolClient, row: Row) => unknown,
): Handler;

export interface RunJobsOptions {
  /** Also takes the events of committed transactions. A client without an open transaction always does. */
  committed?: boolean;
  /** The name of the database, if it lacks the word test. */
  database?: string;
}

/**
 * For tests: makes the jobs for the events of the client's open transaction, runs them, and returns them. The handlers
 * run one at a time, also for the events that they cause, and `job.transaction` is a savepoint on this client. It
 * rejects with a handler's error, unless that is a `Postpone`.
 */
export function runJobs<Events = Record<string, any>>(
  client: Omit<PoolClient, "release">,
  subscription: string,
  handlers: Handlers<NoInfer<Events>> | NoInfer<SomeHandlers<Events>>,
  options?: RunJobsOptions,
): Promise<Job[]>;
