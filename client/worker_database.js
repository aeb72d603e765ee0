// worker_database.js: the connection and the statements of worker.js.
//
// The worker has one connection outside the pool. In the pool it could be starved by handlers that hold every client,
// and lose their leases; and a LISTEN would take a client from them for good.
//
// Statements have no names, because a transaction pooler may send each to another session. The exceptions are the fetch and the
// completion on a session that is certainly the worker's alone.

import { clearTimeout, setTimeout } from "node:timers";

/** @import { Client, Pool, PoolClient } from "pg" */
/** @typedef {Client | PoolClient} Session */
/** @typedef {{ token: string, error: string, delayMs: number | null, final: boolean }} Failure */
/**
 * @typedef {[token: string, id: string, type: string, subject: string, scope: string | null, json: string, attempt: string,
 *   alone: "true" | "false", isLast: "true" | "false", hasMore: "true" | "false", subscriptionId: string,
 *   traceparent?: string | null]} Fetched
 */

const ANSWER_MS = 15_000; // then the connection counts as dead
const URL_PASSWORD = /^[^/]*\/\/[^/:]*:[^/]+@|[?&]password=/;
// pg would take a part of the password for the database's name, which errors quote. These are: libpq's keywords, anything
// before the scheme, and a slash in the password.
const MISREAD_URL = /^[^?]*password\s*=|^[^/?]*[^\w+./?-][^/?]*:\/\/|^[\w+]+:\/\/[^/@]*:[^/]*\/[^?]*@[^?]*[:/]/i;
// The application may have replaced the parsers. With pg's option `binary`, only columns of the type text are readable.
const AS_TEXT = { getTypeParser: () => String };

// The server gives up before we do. Otherwise a fetch that waited for a lock would lease jobs to nobody.
const SET_UP = `set statement_timeout = ${ANSWER_MS - 5000}; set default_transaction_isolation = 'read committed'`;
// Without this, a server that runs a statement or waits for a lock does not notice that its client has gone.
const CHECK_CLIENT = "set local client_connection_check_interval = 250";
const SERVER = `select pg_backend_pid(), version() ~ 'linux' or version() ~ 'darwin|bsd' and current_setting('server_version_num')::int >= 150000,
  current_setting('idle_in_transaction_session_timeout') <> '0', current_setting('default_transaction_isolation') ~ 'repeatable|serial'`;
const LISTEN = "listen rowbell_jobs";
const NEXT = `select token::text, id::text, type, subject, scope, data::text, attempt::text, alone::text, is_last_attempt::text,
  has_more::text, subscription_id::text from rowbell.worker_round($1, $2, $3, $4)`;
const TRACED_NEXT = NEXT.replace(" from", ", case when token is not null then rowbell.worker_traceparent(token) end from");
/** @param {string} next */
const onOwnSession = (next) => next.replace("$4)", "$4, kept => null)"); // nobody reads lastval() there
/** @type {WeakSet<Session>} */
const ownSessions = new WeakSet();
const FAIL = `select rowbell.worker_fail(f.token, f.error, f.delay_ms * interval '1 millisecond', f.final)
  from unnest($1::uuid[], $2::text[], $3::float8[], $4::boolean[]) as f (token, error, delay_ms, final)`;

/**
 * Rejects if there is no answer in time. Before 8.13, pg ignores the query_timeout of a single query.
 * @template Answer
 * @param {Promise<Answer>} answer
 * @returns {Promise<Answer>}
 */
function inTime(answer) {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error("Query read timeout")), ANSWER_MS); // in the words of pg
    answer.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

/**
 * @param {Session} session
 * @param {string} text
 * @param {unknown[]} [values]
 * @param {string} [name]
 * @returns {Promise<any[]>}
 */
export async function query(session, text, values, name) {
  const config = { text, values, name, rowMode: "array", types: AS_TEXT, query_timeout: ANSWER_MS }; // not the pool's limit
  return (await inTime(session.query(config))).rows;
}

/** @param {string[]} tokens */
const uuids = (tokens) => `{${tokens.join()}}`;

/**
 * The SQLSTATE of an error that the server sent, or else "".
 * @param {any} error
 * @returns {string}
 */
export const sqlState = (error) => (error?.severity && error.code) || "";

/**
 * Completes `done`, and fetches. `hasMore` says that the next fetch may find jobs at once.
 * @param {Session} session
 * @param {string} subscription
 * @param {string[]} done
 * @param {number} most
 * @param {number} leaseMs
 * @param {boolean} traced the rows have a traceparent
 * @returns {Promise<{ rows: Fetched[], hasMore: boolean, subscriptionId?: string }>}
 */
export async function next(session, subscription, done, most, leaseMs, traced) {
  const [text, name] = traced ? [TRACED_NEXT, "rowbell_traced_next"] : [NEXT, "rowbell_next"];
  const values = [subscription, uuids(done), most, `${leaseMs} ms`];
  /** @type {Fetched[]} */
  const rows = await (ownSessions.has(session) ? query(session, onOwnSession(text), values, name) : query(session, text, values));
  const last = rows.at(-1);
  return { rows: last?.[0] ? rows : [], hasMore: last?.[9] === "true", subscriptionId: last?.[10] };
}

/** @type {(session: Session, tokens: string[]) => Promise<unknown>} */
export const complete = (session, tokens) =>
  query(session, "select rowbell.worker_complete($1, strict => false)", [uuids(tokens)], ownSessions.has(session) ? "rowbell_complete" : undefined);

/** @type {(session: Session, tokens: string[]) => Promise<unknown>} */
export const release = (session, tokens) => query(session, "select rowbell.worker_release($1)", [uuids(tokens)]);

/**
 * Returns the tokens whose lease is lost.
 * @type {(session: Session, tokens: string[], leaseMs: number) => Promise<Set<string>>}
 */
export async function extend(session, tokens, leaseMs) {
  return new Set((await query(session, "select unnest(rowbell.worker_extend($1, $2))::text", [uuids(tokens), `${leaseMs} ms`])).flat());
}

/** @type {(session: Session, failures: Failure[]) => Promise<unknown>} */
export function fail(session, failures) {
  /** @param {string[]} errors */
  const send = (errors) =>
    query(session, FAIL, [uuids(failures.map((f) => f.token)), errors, failures.map((f) => f.delayMs), failures.map((f) => f.final)]);
  return send(failures.map((f) => f.error)).catch((error) => {
    if (sqlState(error) !== "22P05") throw error; // the database's encoding lacks a character
    return send(failures.map((f) => f.error.replace(/[^ -~]/gu, "?")));
  });
}

/** @type {(client: PoolClient, database: string | null, committed: boolean) => Promise<unknown>} */
export const makeJobs = (client, database, committed) => query(client, "select rowbell.make_jobs($1, $2)", [database, committed]);

/**
 * True if the client is in a transaction. pg does not say, but the server refuses a savepoint outside one.
 * @param {Pick<PoolClient, "query">} client
 */
export async function hasTransaction(client) {
  try {
    await client.query("savepoint rowbell_job");
  } catch (error) {
    if (sqlState(error) === "25P01") return false;
    throw error;
  }
  await client.query("release rowbell_job");
  return true;
}

/**
 * Raises an error if the token is stale, which undoes the transaction.
 * @type {(client: PoolClient, token: string) => Promise<unknown>}
 */
export const completeStrictly = (client, token) => query(client, "select rowbell.worker_complete($1)", [uuids([token])]);

/**
 * The same for the transaction of a handler. True if the token must be released after the commit.
 * @type {(client: PoolClient, token: string) => Promise<boolean>}
 */
export const commit = async (client, token) => (await query(client, "select rowbell.worker_commit($1)::text", [token]))[0][0] === "true";

/**
 * Runs `work` on a client of the pool. After an error the client is closed, because it may still await an answer.
 * @type {(pool: Pool, work: (session: Session) => Promise<void>) => Promise<void>}
 */
export async function borrow(pool, work) {
  const connecting = pool.connect();
  const client = await inTime(connecting).catch((error) => {
    connecting.then((late) => late.release()).catch(() => {});
    throw error;
  });
  let broken = true;
  const onError = () => {}; // the statement fails too; without a listener, the process would end
  client.on("error", onError);
  try {
    await work(client);
    broken = false;
  } finally {
    client.release(broken);
    client.off("error", onError);
  }
}

/** It quotes nothing, because any part of a malformed URL may be the password. */
export class InvalidUrl extends Error {
  constructor() {
    super("rowbell: the URL of the database is invalid. It must begin with postgresql://. In its password, write / as %2F, ? as %3F, # as %23 and % as %25");
  }
}

/** @type {(Client: any, config: { connectionString?: string }) => Client} */
function checkedClient(Client, config) {
  if (MISREAD_URL.test(config.connectionString ?? "")) throw new InvalidUrl();
  try {
    return new Client(config);
  } catch (error) {
    throw error instanceof URIError || /** @type {any} */ (error)?.code === "ERR_INVALID_URL" ? new InvalidUrl() : error;
  }
}

/**
 * Makes a client with the settings of the pool. In pg a URL replaces the password even if it has none, so the same user
 * gets the pool's back. That may be a function which makes a token.
 * @type {(pool: Pool, directUrl: string | undefined) => Client}
 */
function clientBeside(pool, directUrl) {
  const { Client, options } = /** @type {any} */ (pool);
  const config = { ...options, password: options.password }; // the pool hides the password from a spread
  config.connectionTimeoutMillis ||= ANSWER_MS;
  config.keepAlive = true; // TCP notices a vanished server while the worker waits for a notification
  config.keepAliveInitialDelayMillis ||= 2000;
  const pooled = checkedClient(Client, config);
  if (!directUrl) return pooled;
  const direct = checkedClient(Client, { ...config, connectionString: directUrl });
  if (direct.user === pooled.user && !URL_PASSWORD.test(directUrl)) {
    direct.password = options.password || direct.password;
  }
  return direct;
}

/** True if a query would not wait for a client. @param {Pool} pool */
export const hasSpareClient = (pool) => !pool.ending && pool.waitingCount === 0 && (pool.idleCount > 0 || pool.totalCount < pool.options.max);

export class OwnConnection {
  /** @type {Client | undefined} */
  client;
  hasConnected = false;
  listens = false;
  canCheckClient = false; // it depends on the server's platform
  hasIdleLimit = false;
  isStrict = false; // the default isolation level is above READ COMMITTED

  /**
   * @param {Pool} pool
   * @param {string | undefined} directUrl
   * @param {(ids?: string[]) => void} onHint there may be new jobs, for these subscriptions or for any
   * @param {(error: Error) => void} onLost
   */
  constructor(pool, directUrl, onHint, onLost) {
    this.pool = pool;
    this.directUrl = directUrl;
    this.onHint = onHint;
    this.onLost = onLost;
  }

  async open() {
    const { options } = /** @type {any} */ (this.pool);
    /** @type {Client & { processID?: number }} */
    const client = (this.client = clientBeside(this.pool, this.directUrl));
    client.on("error", (error) => {
      if (this.client !== client) return;
      this.close();
      this.onLost(error);
    });
    client.on("notification", ({ payload }) => payload?.startsWith("worker ") && this.onHint(payload.split("/")[1]?.split(",")));
    await client.connect();
    this.hasConnected = true;

    // The application's hooks may set the role that owns the subscription.
    await inTime(Promise.resolve(options.onConnect?.(client)));
    this.pool.emit("connect", client);
    client.once("end", () => this.pool.emit("remove", client));

    const [[pid, canCheckClient, hasIdleLimit, isStrict]] = await query(client, SERVER);
    this.canCheckClient = canCheckClient === "t";
    this.hasIdleLimit = hasIdleLimit === "t";
    this.isStrict = isStrict === "t";

    // A pooler announces a process id of its own. There, SET and LISTEN would stay on a session that others may use.
    // directUrl is trusted only for LISTEN, which changes no query of the application.
    if (Number(pid) === client.processID) ownSessions.add(client);
    if (ownSessions.has(client)) await query(client, `${SET_UP}; ${LISTEN}`);
    else if (this.directUrl) await query(client, LISTEN);
    this.listens = ownSessions.has(client) || Boolean(this.directUrl);
    return client;
  }

  /**
   * Makes the statements of a round run at READ COMMITTED, also on a session whose settings we may not change.
   * @type {(session: Session) => Session}
   */
  readCommitted(session) {
    if (!this.isStrict || ownSessions.has(session)) return session;
    /** @param {import("pg").QueryConfig} config */
    const inTransaction = async (config) => {
      await session.query("begin isolation level read committed");
      const answer = session.query(config);
      await answer.catch(() => {});
      await session.query("commit"); // after an error, that rolls back
      return answer;
    };
    return /** @type {any} */ ({ query: inTransaction });
  }

  /**
   * What begins a job's transaction. The limit of idle time also works if the event loop is blocked.
   * @type {(begin: string, timeoutMs: number) => string}
   */
  beginWithLimits(begin, timeoutMs) {
    const statements = this.canCheckClient ? [begin, CHECK_CLIENT] : [begin];
    if (timeoutMs !== Infinity && !this.hasIdleLimit) statements.push(`set local idle_in_transaction_session_timeout = ${timeoutMs + 1000}`);
    return statements.join("; ");
  }

  close() {
    this.client?.end().catch(() => {});
    this.client = undefined;
  }
}
