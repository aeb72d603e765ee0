// A project whose object events go to one worker.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { project } from '../../cli/apply/project.mjs';
import { until } from '../../support/world.mjs';

export const IDLE = `select not exists (select from rowbell.events where fanned_out_at is null)
  and not exists (select from rowbell.job_states j join rowbell.subscriptions s on s.id = j.subscription_id
                   where s.kind in ('index', 'builder', 'tracker') and j.state <> 'poisoned')
  and not exists (select from rowbell.due_roots)`;

// Returns the project with a worker for all types of the file. `got` commits each write, and returns the new jobs,
// by key and version: the events of two roots have no order.
export async function open(t, tables, file, worker = {}) {
  const p = await project(t, tables, { roles: false });
  const apply = types => p.apply(JSON.stringify({ ...file, types, subscriptions: { w: { kind: 'worker', types: ['order.*'], ...worker } } }));
  await apply(file.types);
  const start = (names = ['relay', 'dispatcher']) => {
    const children = names.map(name => spawn(`rowbell-${name}`, { env: p.env, stdio: 'ignore' }));
    const exits = children.map(child => once(child, 'exit'));
    const stop = () => children.forEach(child => child.kill()) ?? Promise.all(exits);
    t.after(stop);
    return stop;
  };
  const got = async (...writes) => {
    writes.forEach(write => p.sql(write));
    await until('all is built', () => p.sql(IDLE) === 't');
    return JSON.parse(p.sql(`select coalesce(jsonb_agg(data || jsonb_build_object('scope', scope)
                                                      order by length(data ->> 'key'), data ->> 'key', data ->> 'version'), '[]')
      from rowbell.worker_fetch('w', 1000), rowbell.worker_complete(array[token])`));
  };
  const poisoned = () => p.sql(`select string_agg(e.subject, ' ' order by e.seq) from rowbell.jobs_waiting w
    join rowbell.events e on e.seq = w.event_seq where w.state = 'poisoned'`);
  return { ...p, apply, start, got, poisoned };
}
