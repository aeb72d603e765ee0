// worker_watchdog.js: ends the process if a handler blocks the event loop long after its timeout.
//
// No timer and no signal handler runs in such a process, so only another thread can act. It sends SIGKILL. Process 1 of a
// container ignores that from itself, so there the thread interrupts the handler as a debugger would.
import { Worker as Thread } from "node:worker_threads";

// It is text, so that a bundler need not know of it. It counts its own ticks, because a suspended process is not blocked.
const PROGRAM = `(async () => {
  const { workerData: { left, message } } = await import("node:worker_threads");
  const { writeSync } = await import("node:fs");
  setInterval(async () => {
    if (Atomics.sub(left, 0, 1) > 0) return;
    try {
      writeSync(2, message);
    } finally {
      process.kill(process.pid, "SIGKILL");
      const session = new (await import("node:inspector")).Session();
      session.connectToMainThread();
      session.post("Runtime.evaluate", { expression: "process.exit(1)" });
    }
  }, 1000);
})()`;
const NEVER = 2 ** 31 - 1;

export class Watchdog {
  left = new Int32Array(new SharedArrayBuffer(4)).fill(NEVER); // seconds
  isDebugged = false; // a debugger may hold the event loop for any time

  /**
   * @param {string} subscription
   * @param {number} limitMs
   * @param {(error: unknown) => void} onError
   */
  constructor(subscription, limitMs, onError) {
    this.seconds = Math.ceil(limitMs / 1000);
    import("node:inspector").then(({ url }) => (this.isDebugged = Boolean(url()))).catch(() => {}); // not every build has it
    const message = `rowbell worker ${subscription}: ending the process, because a handler blocks the event loop beyond timeoutMs\n`;
    try {
      this.thread = new Thread(PROGRAM, { eval: true, execArgv: [], env: {}, workerData: { left: this.left, message } });
      this.thread.on("error", onError).unref();
    } catch (error) {
      onError(error); // Node's permission model may forbid threads
    }
  }

  /** Says that the event loop runs. @param {boolean} hasHandlers */
  feed(hasHandlers) {
    Atomics.store(this.left, 0, hasHandlers && !this.isDebugged ? this.seconds : NEVER);
  }

  close() {
    this.feed(false);
    this.thread?.terminate();
  }
}
