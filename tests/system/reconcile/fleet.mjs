// Our processes: started, killed, started again, stopped.
import { spawn } from 'node:child_process';
import { closeSync, createReadStream, openSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { now, sleep, until } from './clock.mjs';

const RESTART_PAUSE_MS = 1000; // of a process that ended by itself
const HANG_MS = 60_000;

export class Fleet {
    #directory;
    #environment;
    #stopping = false;
    members = [];  // {name, path, args, environment, child}; a change counts from the member's next start
    problems = []; // what no process may do: end by itself, not stop

    // Logs and pids are files in `directory`.
    constructor(directory, environment) {
        this.#directory = directory;
        this.#environment = environment;
    }

    start(name, path, args) {
        const member = { name, path, args, environment: this.#environment, logPath: `${this.#directory}/${name}.log` };
        this.members.push(member);
        this.#spawn(member);
    }

    of(program) {
        return this.members.filter((member) => member.name.startsWith(program));
    }

    // The process at the other end of a socket that we accepted, if it is still connected.
    peerOf(socket) {
        const hex = (port = 0) => port.toString(16).toUpperCase().padStart(4, '0');
        const line = new RegExp(`:${hex(socket.remotePort)} \\w+:${hex(socket.localPort)}(?: +\\S+){6} +(\\d+)`);
        const inode = Number(line.exec(readFileSync('/proc/net/tcp', 'utf8'))?.[1]);
        return this.members.find(({ child }) => child && readdirSync(`/proc/${child.pid}/fd`).some((fd) => {
            const file = statSync(`/proc/${child.pid}/fd/${fd}`, { throwIfNoEntry: false });
            return file?.isSocket() && file.ino === inode;
        }));
    }

    // What the process has logged from that byte on; by default, since its last start.
    log(member, start = member.logStart) {
        return text(createReadStream(member.logPath, { start }));
    }

    // Returns a function that gives {name, words} for each process that has logged `pattern` since this call.
    watch(pattern) {
        const starts = this.members.map((member) => statSync(member.logPath).size);
        return async () => {
            const logs = await Promise.all(this.members.map((member, i) => this.log(member, starts[i])));
            return this.members.map(({ name }, i) => ({ name, words: pattern.exec(logs[i])?.[0] })).filter(({ words }) => words);
        };
    }

    // Resolves when that process says that it is ready; without a name, when all do.
    async ready(name = '') {
        for (const member of this.members.filter((each) => !name || each.name === name)) {
            await until(`${member.name} is ready`, HANG_MS, async () => {
                member.admin ??= /\badmin=(\S+)/.exec(await this.log(member))?.[1];
                const response = member.admin && await fetch(`http://${member.admin}/readyz`).catch(() => null);
                await response?.arrayBuffer();
                return response?.ok;
            }, 100);
        }
    }

    // Ends the process by SIGKILL or SIGTERM, and starts the next one at once, or after `between` has resolved.
    async restart(member, signal, between) {
        if (!member.child) return; // it has just ended by itself, which was noted
        await this.#end(member, signal);
        await between?.();
        if (!this.#stopping) this.#spawn(member);
    }

    // name -> processor time so far (s), from /proc/PID/stat.
    cpuSeconds() {
        return new Map(this.members.filter((member) => member.child?.pid).map(({ name, child }) => {
            const fields = readFileSync(`/proc/${child.pid}/stat`, 'utf8').replace(/^.*\) /, '').split(' ');
            return [name, (Number(fields[11]) + Number(fields[12])) / 100];
        }));
    }

    // SIGTERM to all. Returns how long the slowest took (ms).
    async stop() {
        this.#stopping = true;
        const began = now();
        await Promise.all(this.members.filter((member) => member.child).map((member) => this.#end(member, 'SIGTERM')));
        return now() - began;
    }

    // For a run that is given up.
    kill() {
        this.#stopping = true;
        for (const member of this.members) member.child?.kill('SIGKILL');
    }

    async #end(member, signal) {
        member.expected = true;
        member.child.kill(signal);
        const late = setTimeout(() => member.child.kill('SIGKILL'), HANG_MS);
        const status = await member.ended;
        clearTimeout(late);
        if (status !== (signal === 'SIGTERM' ? 0 : signal)) this.problems.push(`${member.name} ended with ${status} after ${signal}`);
    }

    #spawn(member) {
        const log = openSync(member.logPath, 'a');
        const logStart = statSync(member.logPath).size;
        // A session of its own: Ctrl-C is for dev/reconcile, which hands it on.
        const child = spawn(member.path, member.args, { env: member.environment, stdio: ['ignore', log, log], detached: true });
        closeSync(log);
        const pidPath = `${this.#directory}/${member.name}.pid`;
        if (child.pid) writeFileSync(pidPath, `${child.pid}\n`);
        Object.assign(member, { child, logStart, expected: false, admin: null });
        member.ended = new Promise((resolve) => {
            child.on('error', (error) => resolve(error.message));
            child.on('exit', (code, signal) => resolve(signal ?? code));
        });
        member.ended.then((status) => {
            member.child = null;
            rmSync(pidPath, { force: true });
            if (!member.expected && !this.#stopping) this.#endedByItself(member, status);
        });
    }

    async #endedByItself(member, status) {
        const lastLine = (await this.log(member)).trimEnd().split('\n').at(-1);
        this.problems.push(`${member.name} ended by itself with status ${status}: ${lastLine}`);
        await sleep(RESTART_PAUSE_MS);
        if (!this.#stopping) this.#spawn(member);
    }
}
