// When each fault strikes. A round has every chosen fault once, in an order that the seed decides:
//
//   server faults ─┬─ fleet faults ─────┐
//                  └─ the long writer ──┼─ next round
//   Redis faults ───────────────────────┘
//
// A track waits for recovery after each fault. Otherwise the next restart could hide a process that is stuck.
import { createHash } from 'node:crypto';
import { now, sleep } from './clock.mjs';
import { Missed } from './faults/evidence.mjs';

const TRIES = 3;
const REDIS_PAUSE_MS = 2000; // at most, for each chosen fault; spreads the Redis faults over the round

export class Random {
    #drawn = 0;

    constructor(seed) {
        this.seed = seed;
    }

    below(limit) {
        return createHash('sha256').update(`${this.seed} ${this.#drawn++}`).digest().readUInt32BE() % limit;
    }

    pick(items) {
        return items[this.below(items.length)];
    }

    shuffle(items) {
        const rest = [...items];
        return items.map(() => rest.splice(this.below(rest.length), 1)[0]);
    }
}

export class Schedule {
    #failed = false;

    // faults: rows of faults/table.mjs. Failures are added to world.problems.
    constructor(world, faults, seed, say) {
        this.world = world;
        this.seed = seed;
        this.say = say;
        this.faults = faults.map((fault) => ({ ...fault, lacking: fault.lacks?.(world.options), struck: 0, missed: 0, slowestMs: 0 }));
    }

    // Runs at least `rounds` whole rounds, and goes on until the time `end`. Stops early if the fleet does not recover.
    async run(rounds, end) {
        if (this.faults.every((fault) => fault.lacking)) await sleep(end - now());
        for (let round = 1; ; round++) {
            const over = () => this.#failed || (round > rounds && now() >= end);
            if (over()) return;
            const track = (name) => this.#runTrack(name, new Random(`${this.seed} ${round} ${name}`), over);
            await Promise.all([track('redis'), track('server').then(() => Promise.all([track('fleet'), track('writer')]))]);
        }
    }

    // One line for each fault.
    summary() {
        return this.faults.map(({ name, lacking, struck, missed, slowestMs, settle }) => {
            const recovery = settle ? '' : `, at most ${(slowestMs / 1000).toFixed(1)} s from its start to recovery`;
            return `${name.padEnd(20)}${lacking ? `SKIPPED: it needs ${lacking}` : `struck ${struck}, missed ${missed}${recovery}`}`;
        });
    }

    async #runTrack(name, random, over) {
        for (const fault of random.shuffle(this.faults.filter((each) => each.track === name && !each.lacking))) {
            if (name === 'redis' && !over()) await sleep(random.below(REDIS_PAUSE_MS * this.faults.length));
            if (over()) return;
            try {
                for (let tries = 1; !await this.#strike(fault, random); tries++) {
                    if (tries === TRIES) throw new Error(`it missed ${TRIES} times in a row`);
                }
            } catch (error) {
                this.say(`${fault.name} FAILED: ${error.message}`);
                this.world.problems.push(`${fault.name}: ${error.message}`);
                this.#failed = true;
            }
        }
    }

    // Returns false if it missed.
    async #strike(fault, random) {
        const before = fault.struck;
        const began = now();
        try {
            this.say(`${fault.name}: ${await fault.strike(this.world, random)}`);
            fault.struck++;
        } catch (error) {
            if (!(error instanceof Missed)) throw error;
            this.say(`${fault.name} missed: ${error.message}`);
            fault.missed++;
        }
        await (fault.settle ? fault.settle(this.world) : this.world.recovered());
        fault.slowestMs = Math.max(fault.slowestMs, now() - began);
        return fault.struck > before;
    }
}
