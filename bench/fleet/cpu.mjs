// CPU time in seconds, from /proc.
import { readFileSync, readdirSync } from 'node:fs';
import { sum } from '../report/table.mjs';

const TICKS_PER_SECOND = 100;

// Includes the children that have ended. Undefined if the process is gone.
function stat(pid) {
    try {
        const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').replace(/^.*\) /, '').split(' ').map(Number);
        return { parent: fields[1], seconds: sum(fields.slice(11, 15)) / TICKS_PER_SECOND };
    } catch (error) {
        if (error.code === 'ENOENT' || error.code === 'ESRCH') return undefined;
        throw error;
    }
}

export const processSeconds = (pid) => stat(pid)?.seconds ?? 0;

// A process and all its children.
export function familySeconds(pid) {
    const processes = readdirSync('/proc').filter((name) => /^\d+$/.test(name)).map(stat);
    const children = processes.filter((child) => child?.parent === pid);
    return processSeconds(pid) + sum(children.map((child) => child.seconds));
}

// The time that all cores together were busy, or taken away by the hypervisor.
export function machineSeconds() {
    const [, user, nice, system, , , irq, softirq, steal] = readFileSync('/proc/stat', 'utf8').split(/\s+/, 9).map(Number);
    return (user + nice + system + irq + softirq + steal) / TICKS_PER_SECOND;
}
