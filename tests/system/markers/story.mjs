// A few logins call random functions and change their tables. Every result, error and warning is searched for markers.
// A leak takes several steps that fit together, so a story keeps to one scene: a subscription or schedule, and a table.
import { Dice } from '../../support/dice.mjs';
import { chooserOf, documentOf, randomCall, TEMPLATES } from './calls.mjs';
import { Ledger } from './ledger.mjs';
import { call, create, literal, LOGINS, objectType, publish } from './site.mjs';

const STEPS = 16;
const NEW_TABLE_STEP = 12; // publishing costs as much as the rest of a story, so it happens at most once
// The last element is the chance that the table is made again.
const SCENES = [
  ['people', 'index', 'staff', 0.3], ['people', 'index', 'reviews', 0.2], ['payroll', 'worker', 'pay', 0.5], ['early', 'worker', 'later', 1],
  ['copy', 'worker', 'users', 0.1], ['hook', 'webhook', 'pay', 0.3], ['queue', 'broker', 'pay', 0.1], ['engine', 'index', 'pay', 0],
  ['nightly', 'schedule', 'pay', 0],
].map(([name, kind, table, renewal]) => ({ name, kind, table, renewal }));
// `wide` gets its object type late in the story.
const OBJECT_SCENES = [
  ['ledger', 'worker', 'bonus'], ['feed', 'webhook', 'slips'], ['wide', 'webhook', 'bonus'], ['ledger', 'worker', 'slips'],
  ['feed', 'webhook', 'bonus'],
].map(([name, kind, table]) => ({ name, kind, table, renewal: 0.2, hasObjects: true }));

export const sendsBodies = seed => /webhook|broker/.test(SCENES[seed % SCENES.length].kind);

export class Story {
  trace = [];
  leases = [];
  succeeded = new Set(); // names of functions
  #accepted = new Set(); // URLs and conditions to which the owner of their subscription has agreed

  constructor(site, catalog, seed, { hasTemplates = false, hasObjects = false }) {
    const scenes = hasObjects ? OBJECT_SCENES : SCENES;
    Object.assign(this, { site, catalog, dice: new Dice(seed), ledger: new Ledger(site), scene: scenes[seed % scenes.length] });
    this.hasTemplates = hasTemplates;
    this.cast = ['hr', 'op', this.dice.chance(0.4) ? 'rival' : this.dice.pick(LOGINS)];
    this.callers = this.dice.chance(0.5) ? this.cast : ['op', ...this.cast.slice(1)];
    // If every story made every kind of change, most would break their subscription early.
    this.habits = [this.dice.number(), this.dice.number()];
    this.givesAway = this.scene.kind === 'index' || this.dice.chance(0.4);
    this.migrates = this.scene.table === 'pay' || this.dice.chance(0.4);
  }

  async play() {
    const { dice, scene } = this;
    await this.ledger.open();
    if (scene.hasObjects) for (const table of ['bonus', 'slips']) this.ledger.cell(`${table}.secret`, `zq${table}qz`);
    await this.#lookAround();
    const changes = new RegExp(scene.kind === 'schedule' ? '^apply$|_timer$' : `^set_${scene.kind}$${this.givesAway ? '|_owner$' : ''}`);
    const moves = [
      [9, login => this.#call(login, /./)],
      [6, login => this.#call(login, changes)],
      [this.migrates ? 2 : 0, () => scene.kind === 'schedule' ? this.#run('admin', call('apply', documentOf(this, 'admin'))) : this.#changeTable()],
      [2, () => this.#read(dice.pick(this.cast))],
      [1, () => this.#work()],
    ].flatMap(([weight, move]) => Array(weight).fill(move));
    for (let step = 0; step < STEPS; step++) {
      if (step === NEW_TABLE_STEP && dice.chance(scene.renewal)) await this.#makeTable();
      if (step === NEW_TABLE_STEP && scene.name === 'wide') await this.#migrate([['hr', objectType('later.bonus')]]);
      await dice.pick(moves)(dice.pick(this.callers));
    }
    if (scene.kind !== 'index') await this.#work(); // a rebuild would replace the earlier documents
    for (const login of new Set(this.cast)) {
      await this.#read(login);
      this.trace.push(`${login}: reads all tables and views`);
      this.ledger.check(login, JSON.stringify(await this.site.as(login, this.catalog[login].everything)));
    }
  }

  async #run(login, sql) {
    const outcome = await this.site.attempt(login, sql);
    this.trace.push(`${login}: ${sql}${outcome.error ? ` -- ${outcome.error.message}` : ''}`);
    this.ledger.check(login, outcome.text);
    return outcome;
  }

  async #lookAround() {
    [{ seqs: this.seqs, sent: this.sent, id: this.subscriptionId, type: this.typeId }] = await this.site.as('admin', `select s.id,
        (select min(type_id) from rowbell.object_types) as type,
        array(select seq from rowbell.events order by 1) as seqs,
        array(select seq from rowbell.events where s.id = any (fanout) order by 1) as sent
      from (select (select id from rowbell.subscriptions where name = '${this.scene.name}')) s`);
  }

  async #call(login, pattern) {
    const { functions } = this.catalog[login], fitting = functions.filter(({ name }) => pattern.test(name));
    const chosen = this.dice.pick(fitting.length > 0 ? fitting : functions), sql = randomCall(this, login, chosen);
    if ((await this.#run(login, sql)).error) return;
    this.succeeded.add(chosen.name);
    this.ledger.called(login, sql);
    if (chosen.name === 'set_index') await this.#read(login); // before the rebuild
    if (sql.includes('"include":[') || this.scene.hasObjects && sql.includes('"types":[')) {
      const owned = await this.site.as('admin', `select settings ->> 'url' as url, condition
        from rowbell.subscriptions where owner = '${login}'`);
      for (const { url, condition } of owned) this.#accepted.add(url).add(this.scene.hasObjects && condition);
    }
  }

  async #changeTable() {
    const { dice, scene: { table } } = this, owner = this.ledger.ownerOf(table);
    if (!owner) return;
    const alter = `alter table ${table}`, other = dice.pick(this.cast.filter(login => login !== owner));
    await this.#migrate([dice.chance(0.4) ? ['admin', `${alter} owner to ${other}`] : [owner, dice.pick([
      `grant select ${dice.pick(['', '(id, tenant, title)', '(secret)'])} on ${table} to ${other}`,
      `revoke select on ${table} from ${other}`,
      `${alter} ${dice.pick(['enable', 'disable'])} row level security`,
      `${alter} rename secret to x; ${alter} rename title to secret; ${alter} rename x to title`,
      `${alter} drop secret; ${alter} add secret text; grant select (secret) on ${table} to ${other}`,
    ])]]);
  }

  async #makeTable() {
    const { dice, scene: { table } } = this, owner = this.ledger.ownerOf(table), maker = dice.pick(['hr', 'hr', ...this.cast]);
    const removal = dice.chance(0.7) ? `drop table ${table} cascade` : `${call('unpublish', table)} alter table ${table} rename to former`;
    await this.#migrate([...owner ? [[owner, removal]] : [], [maker, create(table) + publish(table)]]);
  }

  // After these statements, the table's owner writes new markers.
  async #migrate(steps) {
    const { ledger, scene: { table } } = this;
    for (const [login, sql] of steps) await this.#run(login, sql);
    await ledger.look();
    if (!ledger.ownerOf(table)) return;
    await this.#run(ledger.ownerOf(table), `insert into ${table} (id, tenant, title, secret)
      values ('1', 'a', '${ledger.cell(`${table}.title`)}', '${ledger.cell(`${table}.secret`)}')
      on conflict (id) do update set title = excluded.title, secret = excluded.secret`);
  }

  // The usual way to the data of the scene.
  async #read(login) {
    const { name, kind } = this.scene;
    if (kind === 'index') {
      await this.#run(login, call('search_documents', '-nothing', null, 20, true));
    } else if (kind === 'schedule') {
      await this.#run(login, call('find_timer', null, name));
    } else {
      await this.#run(login, `select rowbell.job_body('${name}', seq)::text, rowbell.job_answers('${name}', seq)::text
        from unnest('{${this.seqs}}'::bigint[]) seq`);
      if (this.hasTemplates) {
        await this.#run(login, `select rowbell.preview_body('${name}', seq => seq, template => ${literal(this.dice.pick(TEMPLATES))})
          from unnest('{${this.sent}}'::bigint[]) seq`);
      }
      await this.#run(login, `select rowbell.replay('${name}', '2000-01-01', again => true)`);
      const { rows } = await this.#run(login, call('worker_fetch', name, 10, '1 day'));
      this.leases.push(...rows.map(job => ({ ...job, login })));
    }
  }

  // The processes do their work, and each worker fails with a message that quotes its job.
  async #work() {
    const { site, ledger } = this;
    this.trace.push('the processes work');
    if (this.scene.hasObjects) await site.as('admin', 'select harness.objects()');
    for (const { condition, value } of await site.as('admin', 'select * from harness.fan_out()')) {
      if (chooserOf(condition) === 'op' && !this.#accepted.has(condition)) ledger.check('op', `the verdict on ${value}`);
    }
    await site.as('dispatcher', `select harness.index(), harness.backfill('${this.scene.name}')`);
    await site.as('dispatcher', 'select harness.refuse()');
    for (const { owner, url, data, denied, headers } of await site.as('dispatcher', 'select * from harness.send()')) {
      ledger.check(owner, data);
      ledger.check('op', denied); // it becomes the error of an attempt
      ledger.check(chooserOf(url), headers);
      if (chooserOf(url) === 'op' && !this.#accepted.has(url)) ledger.check('op', data);
    }
    for (const { login, token, data } of this.leases.splice(0)) await this.#run(login, call('worker_fail', token, data));
    await this.#lookAround();
  }
}
