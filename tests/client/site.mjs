// An application and its gateways, for the simulated browser of world.mjs: a log of changes, a session with scopes, and
// streams that resume, reset and end as those of a gateway do with ?control=1.
import { World } from './world.mjs';

export const REPLAY_MAX = 20;
const FIRST_POSITION = 100;
const HEARTBEAT_MS = 4000;

export const matches = (filter, { table, key }) =>
  !filter.length || filter.includes(table) || filter.includes(`${table}/${key}`);

export class Site {
  world = new World();
  log = [];
  scopes = ['acme'];
  rowsOf = () => []; // the single rows, of any scope, that are granted to a request with this filter
  session = 1; // 0: signed out
  gateway = 'up'; // or 'unreachable', 'behind a proxy' that answers 200, or 'without database'
  streams = new Map(); // an EventSource -> its filter, scopes and position

  constructor() {
    this.world.accept = source => {
      const { ticket = this.session } = source.query;
      const isValid = this.session && Number(ticket) === this.session;
      this.world.status = this.gateway === 'up' ? isValid ? 200 : 401 : undefined;
      return this.gateway === 'up' ? isValid : this.gateway !== 'unreachable';
    };
    this.world.admit = source => this.#admit(source);
    const server = {}; // no tab, so it never freezes
    const beat = () => {
      for (const [source] of this.#running()) source.send('ping');
      this.world.later(server, beat, HEARTBEAT_MS);
    };
    beat();
  }

  get head() {
    return FIRST_POSITION + this.log.length;
  }

  // What the application's API answers now.
  read(filter) {
    return this.#visible({ filter, scopes: this.scopes, rows: this.rowsOf(filter), position: 0 }).map(change => change.id).join();
  }

  write(change) {
    this.log.push({ id: this.head + 1, ...change });
    this.deliver();
  }

  // A stopped tab gets its events, and the end of its stream, when it runs again.
  deliver() {
    for (const [source, stream] of this.#running()) {
      for (const { id, table, key } of this.#visible(stream)) source.change(String(stream.position = id), key, table);
      if (stream.isOver) source.fail(0);
    }
  }

  endStreams() {
    for (const stream of this.streams.values()) stream.isOver = true;
    this.deliver();
  }

  #running() {
    return [...this.streams].filter(([source]) => source.readyState === 1 && !source.tab.frozen);
  }

  #visible({ filter, scopes, rows, position }) {
    const isGranted = ({ scope, table, key }) => scopes.includes(scope) || rows.includes(`${table}/${key}`);
    return this.log.filter(change => change.id > position && isGranted(change) && matches(filter, change));
  }

  #admit(source) {
    const { searchParams } = source.url, resumed = Number(searchParams.get('last_event_id'));
    const send = (...event) => source.readyState === 1 && source.send(...event);
    if (this.gateway !== 'up') {
      if (this.gateway === 'without database') send('ping', { retry_ms: 3000 });
      return source.fail(0);
    }
    const filter = [...searchParams.getAll('table'), ...searchParams.getAll('subject')];
    const rows = this.rowsOf(filter);
    const missed = resumed ? this.#visible({ filter, scopes: this.scopes, rows, position: resumed }) : [];
    if (missed.length > REPLAY_MAX) send('reset', { reason: 'replay_limit' }, String(this.head));
    else for (const { id, table, key } of missed) send('change', { table, key, op: 'update' }, String(id));
    send('ping', { access: this.scopes.join(), ...rows.length && { rows: rows.map(row => `${row} 5f0c`) } }, String(this.head));
    this.streams.set(source, { filter, scopes: this.scopes, rows, position: this.head });
  }
}
