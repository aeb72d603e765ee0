// The rate of the load. On a machine that cannot deliver the full rate, a backlog would grow for ever, and the fleet would
// seem not to recover from a fault. So the load can yield. It never stops, and a fleet that is stuck fails as before.
import { now, sleep } from './clock.mjs';

const BACKLOG_HIGH = 5000, BACKLOG_LOW = 500; // events and jobs
const SLOW_SHARE = 0.1;

export class Pace {
    #phase = new AbortController();
    #isSlow = false;
    slowMs = 0;

    /** @param {number} fullRate @param {AbortSignal} end of the load */
    constructor(fullRate, end) {
        this.fullRate = fullRate;
        this.end = end;
        end.addEventListener('abort', () => this.#phase.abort());
    }

    get rate() {
        return this.fullRate * (this.#isSlow ? SLOW_SHARE : 1);
    }

    // Ends a writer when the rate changes or the load ends.
    get signal() {
        return this.#phase.signal;
    }

    /** Follows the backlog until the load ends. One that cannot be read counts as high. @param {() => Promise<number>} backlog */
    async yieldTo(backlog, everyMs = 2000) {
        while (!this.end.aborted) {
            const began = now();
            await sleep(everyMs, this.end);
            const isBehind = await backlog().catch(() => Infinity) > (this.#isSlow ? BACKLOG_LOW : BACKLOG_HIGH);
            if (this.#isSlow) this.slowMs += now() - began;
            if (isBehind === this.#isSlow) continue;
            this.#isSlow = isBehind;
            this.#phase.abort();
            this.#phase = new AbortController();
        }
    }
}
