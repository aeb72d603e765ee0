// A fault counts only if there is evidence that it struck.
import { now, sleep } from '../clock.mjs';

const PATIENCE_MS = 60_000;

// The fault had no visible effect. It is tried again.
export class Missed extends Error {}

// Returns the first truthy result of `look`. Throws Missed if there is none in time.
export async function evidence(what, look, everyMs = 100) {
    for (const end = now() + PATIENCE_MS; now() < end; await sleep(everyMs)) {
        const found = await look();
        if (found) return found;
    }
    throw new Missed(`no sign of ${what}`);
}

// found: from Fleet.watch.
export function whoLogged(found) {
    const distinct = (key) => [...new Set(found.map((each) => each[key]))].join(', ');
    return `${distinct('name')} logged "${distinct('words')}"`;
}

// Call it before the fault. The returned function waits until `count` processes have logged the pattern, and says which did.
export function expectLog(fleet, pattern, count = 1) {
    const logged = fleet.watch(new RegExp(pattern));
    return () => evidence(`"${pattern}" in ${count} of the logs`, async () => {
        const found = await logged();
        return found.length >= count && whoLogged(found);
    });
}
