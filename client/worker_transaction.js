// worker_transaction.js: the transaction of a job, which only the worker may end.
//
// A handler's commit is refused. Its rollback only dooms the transaction, because it often stands before a `throw` that
// must not be hidden. Neither reaches the server, so no later statement can run outside the transaction.
//
// The transaction of an abandoned handler is ended by closing its connection. That needs no right and no second
// connection, and behind a pooler it ends exactly the session that has the transaction.
import { query } from "./worker_database.js";
import { endingIn } from "./worker_text.js";

/** @import { Pool, PoolClient } from "pg" */
/** @typedef {<Result>(work: (client: PoolClient) => Promise<Result>) => Promise<Result>} InTransaction */

const COMMIT_REFUSED =
  "rowbell: a commit inside job.transaction is refused, because it commits together with the job. Remove the commit, or use a savepoint";
const ROLLED_BACK = "rowbell: job.transaction rolled back";
// What a commit would check. The rollback makes the constraints deferred again.
const CHECK_DEFERRED = "savepoint rowbell_check; set constraints all immediate; rollback to rowbell_check";

/** The client as a handler gets it. Once the transaction is doomed, it refuses every query, also after the rollback. */
export class Guard {
  /** @type {Error | undefined} */
  doom;

  /** @param {PoolClient} client */
  constructor(client) {
    /** @type {(config: any, ...rest: any[]) => unknown} */
    const guardedQuery = (config, ...rest) => {
      const ending = endingIn(String(config?.text ?? config));
      if (ending) this.doom ??= new Error(ending === "commit" ? COMMIT_REFUSED : ROLLED_BACK);
      if (!this.doom) return client.query(config, ...rest);
      if (config?.submit) throw this.doom;
      const answer = ending === "rollback" ? Promise.resolve({ command: "ROLLBACK", rowCount: null, rows: [] }) : Promise.reject(this.doom);
      const callback = rest.at(-1) ?? config?.callback;
      return typeof callback === "function" ? void answer.then((result) => callback(null, result), callback) : answer;
    };
    /** @type {any} What the handler assigns to these two stays here, and not on the pool's client. */
    const own = { query: guardedQuery, release() {} };
    /** @param {string | symbol} name */
    const homeOf = (name) => (Object.hasOwn(own, name) ? own : client);
    this.client = new Proxy(client, { get: (_, name) => homeOf(name)[name], set: (_, name, value) => Reflect.set(homeOf(name), name, value) });
  }

  rollingBack() {
    this.doom ??= new Error(ROLLED_BACK);
  }
}

/**
 * Runs `work` in a transaction on a client of the pool.
 * @template Result
 * @param {Pool} pool
 * @param {string} begin
 * @param {{ cut?: () => void }} holder has `cut`, which closes the connection, as long as the client is ours
 * @param {(client: PoolClient) => Promise<Result>} work
 * @returns {Promise<Result>}
 */
export async function inTransaction(pool, begin, holder, work) {
  const client = await pool.connect();
  let broken = false;
  const onError = () => (broken = true); // without a listener, a closed connection would end the process
  const release = () => {
    holder.cut = undefined;
    client.release(broken);
    if (!broken) client.off("error", onError);
  };
  client.on("error", onError);
  holder.cut = () => {
    broken = true;
    release();
    /** @type {any} */ (client).connection?.stream.destroy(); // in pipeline mode, pg would wait for the answers
  };
  try {
    await query(client, begin);
    const result = await work(client);
    await client.query("commit");
    return result;
  } catch (error) {
    await query(client, "rollback").catch(onError);
    // A session that began while the database was read-only stays so.
    const rows = broken ? [] : await query(client, "show transaction_read_only").catch(() => []);
    broken ||= rows[0]?.[0] !== "off";
    throw error;
  } finally {
    if (holder.cut !== undefined) release();
  }
}

/**
 * Runs `work` on a test's client: in a savepoint if that has a transaction open, or else in a transaction.
 * @type {<Result>(client: PoolClient, isOpen: boolean, work: (client: PoolClient) => Promise<Result>) => Promise<Result>}
 */
export async function inTestTransaction(client, isOpen, work) {
  await client.query(isOpen ? "savepoint rowbell_job" : "begin");
  try {
    const result = await work(client);
    await client.query(isOpen ? `${CHECK_DEFERRED}; release rowbell_job` : "commit");
    return result;
  } catch (error) {
    await client.query(isOpen ? "rollback to rowbell_job; release rowbell_job" : "rollback").catch(() => {});
    throw error;
  }
}
