// worker_serializer.js: the handler that turns rows into events. schema/workers/worker_serializer.sql decides what is recorded.
import { Postpone } from "./worker.js";
import { query } from "./worker_database.js";
import { Job } from "./worker_job.js";

/** @import * as api from "./worker.js" */

const MOST_READS = 3; // then the job waits, and frees its slot
const WAIT_MS = 5000;
const END = "select rowbell.serializer_end($1, $2, $3, completes => true)::text";

/** @type {typeof api.serializer} */
export function serializer(load, serialize) {
  if (typeof load !== "function" || typeof serialize !== "function") throw new TypeError("rowbell: serializer needs two functions, load and serialize");
  return (job) => {
    const task = Job.taskOf(job);
    task.begin = "begin isolation level read committed"; // the second load must see a move
    task.gathers = true;
    return job.transaction(async (client) => {
      for (let reads = 0; reads < MOST_READS; reads++) {
        const [[wanted]] = await query(client, "select rowbell.serializer_begin($1)", [task.token]);
        if (wanted === null) return;
        const [key, tenant, since] = JSON.parse(wanted);
        const row = await load(client, key, tenant);
        let json = null;
        if (row) {
          const body = await serialize(client, row);
          if (body === undefined || body === null) throw new TypeError(`rowbell: serialize has returned ${body}`);
          // If the row has left the tenant meanwhile, the body may have data of the next one.
          if (await load(client, key, tenant)) json = typeof body === "string" ? body : JSON.stringify(body);
        }
        task.throwIfAborted();
        task.completing = true;
        const [[isDone]] = await query(client, END, [task.token, since, json]);
        if (isDone === "true") return;
        task.completing = false;
      }
      throw new Postpone(WAIT_MS, "its row or a parent keeps changing its tenant");
    });
  };
}
