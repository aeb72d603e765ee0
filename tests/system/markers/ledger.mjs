// Who may see each marker. PostgreSQL's privileges decide, and no function of Rowbell is asked.
import assert from 'node:assert/strict';
import { LOGINS } from './site.mjs';

// The readers of each column. ctid and a dropped column have those of the table. No table has a policy.
const COLUMNS = `select c.relname || '.' || a.attname as name, c.oid || '.' || a.attnum as id, a.attisdropped as dropped,
    c.relowner::regrole::text as owner,
    array(select login from unnest('{${LOGINS}}'::text[]) login
           where coalesce(has_column_privilege(login, c.oid, a.attnum, 'select'), has_table_privilege(login, c.oid, 'select'))
             and (not c.relrowsecurity or pg_has_role(login, c.relowner, 'usage'))) as readers
  from pg_class c join pg_attribute a on a.attrelid = c.oid and a.attnum >= -1
  where c.relnamespace = 'public'::regnamespace and c.relkind = 'r'`;
const CELLS = { zqstaffqz: 'staff.secret', zqreviewsqz: 'reviews.secret', zqusersqz: 'users.secret', zqpayqz: 'pay.secret', zqkeyqz: 'users.id' };
const SECRETS = {
  zqreceiptsqz: [], zqstreamqz: ['dispatcher', 'gateway'], zqsigningqz: ['dispatcher', 'hr'],
  zqheaderqz: ['dispatcher', 'hr'], zqpasswordqz: ['dispatcher', 'hr'], zqengineqz: ['dispatcher', 'hr'],
};

export class Ledger {
  #columns = [];
  #markers = new Map(Object.entries(SECRETS).map(([marker, readers]) => [marker, { readers }]));
  #data = []; // the markers in timers and domain events
  sightings = 0;

  constructor(site) {
    this.site = site;
  }

  async open() {
    await this.look();
    for (const [marker, column] of Object.entries(CELLS)) this.cell(column, marker);
    this.data('hr', 'zqtimerqz');
  }

  // Follows a change of tables or privileges. What was dropped stays open to those who could once read it.
  async look() {
    this.#columns = await this.site.as('admin', COLUMNS);
    for (const entry of [...this.#markers.values()].filter(({ id }) => id)) this.#judge(entry);
  }

  #judge(entry) {
    const column = this.#columns.find(({ id }) => id === entry.id) ?? this.#heirOf(entry);
    entry.orphaned ||= column?.id !== entry.id || column.dropped;
    if (column) Object.assign(entry, { id: column.id, name: column.name.replace(/\.\..*/, '.ctid') });
    entry.ever.push(...column?.readers ?? []);
    // A dispatcher may SELECT the documents, and reads what it sends.
    entry.readers = ['dispatcher', ...entry.orphaned ? entry.ever : column.readers];
    return entry;
  }

  // The owner under whom a value was written can make the table again, and grant it to others.
  #heirOf(entry) {
    return this.#columns.find(({ name, owner }) => name === entry.name && owner === entry.owner);
  }

  ownerOf(table) {
    return this.#columns.find(({ name }) => name === `${table}.id`)?.owner;
  }

  // A marker for a value of this column.
  cell(column, marker = `zq${this.#markers.size}qz`) {
    const { id, owner } = this.#columns.find(({ name }) => name === column);
    this.#markers.set(marker, this.#judge({ id, owner, ever: [] }));
    return marker;
  }

  // A marker for the data of a login's timer. Operators may SELECT that.
  data(login, marker = `zq${this.#markers.size}qz`) {
    this.#markers.set(marker, { readers: [login, 'op'] });
    this.#data.push(marker);
    return marker;
  }

  // The exceptions of docs/setup/security.md: whoever may read keys or data can put them into events, or give them away.
  called(login, sql) {
    const given = [
      .../\.backfill(_as)?\(|"backfill"|"scope":"b"|\.add_index\(.*"scope" => 'b'|"all_scopes":|owner"/.test(sql) ? ['zqkeyqz'] : [],
      .../\.(record|alert|run_timer|reassign_owned)\(/.test(sql) ? this.#data : [],
    ];
    for (const marker of given.filter(each => this.#markers.get(each).readers.includes(login))) {
      this.#markers.set(marker, { readers: LOGINS });
    }
  }

  check(login, text) {
    for (const marker of text?.match(/zq[a-z0-9]+?qz/g) ?? []) {
      assert.ok(login === 'admin' || this.#markers.get(marker).readers.includes(login),
        `${login} gets ${marker} in: ${text.slice(Math.max(0, text.indexOf(marker) - 200)).slice(0, 300)}`);
      if (!['admin', 'dispatcher'].includes(login)) this.sightings++;
    }
  }
}
