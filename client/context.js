// context.js: says who is acting, and in which trace, for the events of a transaction. The API is described in context.d.ts.
import { Buffer } from "node:buffer";
import { presentTraceparent } from "./tracing.js";
import { hasTransaction } from "./worker_database.js";

const CONTEXT_MOST_BYTES = 2048; // rowbell.context_now ignores a larger one
const SET = `select set_config(name, value, true)
  from (values ('rowbell.context', $1), ('rowbell.traceparent', $2)) as given (name, value) where value <> ''`;

/** Refuses a context that would arrive as null. @type {(values: unknown) => string} */
function textOf(values) {
  if (values === undefined || values === null) return "";
  const text = JSON.stringify(values, (_, value) => (typeof value === "bigint" ? String(value) : value));
  if (!text?.startsWith("{") || Symbol.iterator in Object(values)) throw new TypeError('rowbell: a context must be an object, such as { actor: "ann" }');
  const bytes = Buffer.byteLength(text);
  if (bytes > CONTEXT_MOST_BYTES) throw new RangeError(`rowbell: a context has at most ${CONTEXT_MOST_BYTES} bytes of JSON, not ${bytes}`);
  if (/\\u(0000|d[89a-f])/.test(text.replaceAll("\\\\", ""))) throw new RangeError("rowbell: a context cannot contain a NUL, or half of a surrogate pair");
  return text;
}

/** @type {typeof import("./context.js").setContext} */
export async function setContext(client, values, traceparent) {
  if (typeof client?.query !== "function" || "totalCount" in client) {
    throw new TypeError("rowbell: the first argument of setContext must be the pg client that has the transaction, not a pool");
  }
  const text = textOf(values);
  const trace = traceparent ?? (await presentTraceparent()) ?? "";
  // pg's own status saves two round trips, but it may be late, and older releases lack it.
  const isOpen = /** @type {any} */ (client).getTransactionStatus?.() === "T" || (await hasTransaction(client));
  if (!isOpen) throw new Error("rowbell: setContext needs an open transaction, because the context ends with it. Call it after begin");
  await client.query(SET, [text, /^[0-9a-f-]{55}$/.test(trace) ? trace : ""]); // any client can send an invalid one
}
