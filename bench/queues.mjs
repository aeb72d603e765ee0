// The other queues, for worker.sh and webhook.sh: node queues.mjs QUEUE ACTION DATABASE_URL [--jobs N] [--urls FILE] [--concurrency N]
//   fill: N jobs; run: works until all are done. The last line is jobs/s from the first to the last, then CPU seconds in
//   all, and since the first job.
// fill ends with VACUUM ANALYZE, as for Rowbell. Without it, graphile-worker is much slower.
// Each at its fastest documented settings: graphile-worker with a local queue and completion in batches, pg-boss with batches
// of 500 and no polling wait. With --urls the task POSTs a signed body with undici, else it does nothing.
// For worker.sh, QUEUE can be rowbell (the library) or sql (loops around worker_next). --batch 1: four jobs at a time, none fetched ahead.
import { createHmac, randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { performance } from "node:perf_hooks";

const [queue, action, url, ...rest] = process.argv.slice(2);
const options = Object.fromEntries(rest.map((word, i) => [word, rest[i + 1]]).filter((_, i) => i % 2 === 0));
const jobs = Number(options["--jobs"] ?? 100000);
const concurrency = Number(options["--concurrency"] ?? 64);
const batchSize = Number(options["--batch"] ?? 500);
const urls = options["--urls"] && readFileSync(options["--urls"], "utf8").trim().split("\n");

let request;
const secret = randomBytes(32);
if (urls) {
  const undici = await import("undici");
  const agent = new undici.Agent({ connections: concurrency, pipelining: 1 });
  request = async (n) => {
    const body = JSON.stringify({ id: n, type: "posts.create", data: { table: "posts", key: String(n), op: "create" } });
    const now = Math.floor(Date.now() / 1000);
    const signature = createHmac("sha256", secret).update(`${n}.${now}.${body}`).digest("base64");
    const answer = await undici.request(urls[n % urls.length], {
      method: "POST",
      dispatcher: agent,
      body,
      headers: {
        "content-type": "application/json",
        "webhook-id": String(n),
        "webhook-timestamp": String(now),
        "webhook-signature": `v1,${signature}`,
      },
    });
    await answer.body.dump();
    if (answer.statusCode >= 300) throw new Error(`the receiver answered ${answer.statusCode}`);
  };
}

let done = 0;
let first = 0;
let cpuAtFirst;
let finish;
const finished = new Promise((resolve) => (finish = resolve));
function begin() {
  first ||= performance.now();
  cpuAtFirst ??= process.cpuUsage();
}
function count(n = 1) {
  begin();
  done += n;
  if (done >= jobs) finish(performance.now());
}
function report(last) {
  const [all, working] = [process.cpuUsage(), process.cpuUsage(cpuAtFirst)].map((cpu) => (cpu.user + cpu.system) / 1e6);
  console.log(((done * 1000) / (last - first)).toFixed(0), all.toFixed(2), working.toFixed(3));
}

const queues = {
  rowbell: {
    async run() {
      const { default: pg } = await import("pg");
      const { startWorker } = await import("../client/worker.js");
      const settings = batchSize === 1 ? { concurrency: 4 } : { concurrency: 24, prefetch: 4 * batchSize };
      const worker = startWorker(new pg.Pool({ connectionString: url }), "task", { task: () => count() }, settings);
      const last = await finished;
      await worker.stop(); // stores the last completions
      report(last);
    },
  },
  sql: {
    async run() {
      const { default: pg } = await import("pg");
      const pool = new pg.Pool({ connectionString: url });
      const next = (done) => pool.query({ name: "next", text: "select * from rowbell.worker_next('task', $1, $2)", values: [done, batchSize] });
      const loop = async () => {
        for (let tokens = []; ; ) {
          const { rows } = await next(tokens);
          count(tokens.length);
          if (!rows.length) return;
          tokens = rows.map((job) => job.token);
        }
      };
      await Promise.all([loop(), loop(), loop(), loop()]);
      report(await finished);
    },
  },
  graphile: {
    async fill() {
      const { default: pg } = await import("pg");
      const { runMigrations } = await import("graphile-worker");
      await runMigrations({ connectionString: url });
      const client = new pg.Client(url);
      await client.connect();
      await client.query(
        `select graphile_worker.add_jobs(array(select json_populate_record(null::graphile_worker.job_spec,
           json_build_object('identifier', 'task', 'payload', json_build_object('n', i))) from generate_series(1, $1::int) i))`,
        [jobs],
      );
      await client.query("vacuum analyze");
      await client.end();
    },
    async run() {
      const { run } = await import("graphile-worker");
      const { Logger } = await import("graphile-worker");
      const runner = await run({
        connectionString: url,
        logger: new Logger(() => () => {}),
        taskList: { task: request ? (payload) => request(payload.n).then(() => count()) : () => count() },
        preset: {
          worker: batchSize === 1 ? { concurrentJobs: 4, completeJobBatchDelay: 0, failJobBatchDelay: 0 } : {
            concurrentJobs: request ? concurrency : 24,
            maxPoolSize: request ? 10 : 25,
            localQueue: { size: batchSize },
            completeJobBatchDelay: 0,
            failJobBatchDelay: 0,
          },
        },
      });
      const last = await finished;
      await runner.stop(); // flushes batched completions
      report(last);
    },
  },
  pgboss: {
    async fill() {
      const { PgBoss } = await import("pg-boss");
      const { default: pg } = await import("pg");
      const boss = new PgBoss({ connectionString: url, supervise: false, schedule: false });
      await boss.start();
      await boss.createQueue("task");
      for (let i = 0; i < jobs; i += 10000)
        await boss.insert("task", Array.from({ length: Math.min(10000, jobs - i) }, (_, k) => ({ data: { n: i + k } })));
      await boss.stop({ graceful: false });
      const client = new pg.Client(url);
      await client.connect();
      await client.query("vacuum analyze");
      await client.end();
    },
    async run() {
      const { PgBoss } = await import("pg-boss");
      const boss = new PgBoss({ connectionString: url, supervise: false, schedule: false, max: 10 });
      await boss.start();
      const loop = async () => {
        for (;;) {
          const batch = await boss.fetch("task", { batchSize });
          if (!batch?.length) return;
          if (request) await Promise.all(batch.map((job) => request(job.data.n)));
          begin();
          await boss.complete("task", batch.map((job) => job.id));
          count(batch.length);
        }
      };
      await Promise.all([loop(), loop(), loop(), loop()]);
      const last = await finished;
      await boss.stop({ graceful: false });
      report(last);
    },
  },
};
await queues[queue][action]();
process.exit(0);
