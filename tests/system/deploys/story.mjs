// Plays some deploys and rollbacks while two writers run. A deploy migrates first, and then applies the file. After each:
//   - no statement of the application has failed because of Rowbell;
//   - each receiver's copy equals the table, or doctor names it and its remedy makes it so;
//   - no receiver has got an event that its condition or scope excludes, or a value that its owner may not read;
//   - a customer's endpoint has got its tenant's events, despite revoked OAuth2 tokens and rejected batches, and the portal lists them;
//   - a migration has poisoned no job, and a template that needs a row has got only rows;
//   - a receiver with a body and a signature of its own has a copy too, and its secret URL stays hidden;
//   - a page has got every change since it connected, and a reset if the stream was off during the deploy;
//   - each tenant's topic has its own rows, and a worker that is down has only the latest run of a schedule.
// With an odd seed, orders has `net` and an object type (objects.mjs). A migration may poison the jobs that build its
// documents, and they must succeed after the apply. Then a command declares another type, and removes it again.
// Unless 3 divides the seed, orders has a tracked type, whose receiver needs no backfill but its first (tracked.mjs).
// Then a third tenant is erased, by a text and by its scope, beside the writers, and the others notice nothing.
// At the end the customer's endpoint is disabled, and only its owner is told.
// A seed fixes the deploys. The timing of writers and processes differs from run to run.
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import { until } from '../../support/world.mjs';
import { Dice } from '../../support/dice.mjs';
import { copyOf, valuesOf } from './copies.mjs';
import { addCustomer } from './customer.mjs';
import { checkObjects, UNCOMMITTED } from './objects.mjs';
import { fileOf, FIRST, LEGACY_PATH, MIGRATIONS, tablesOf } from './release.mjs';
import { checkTracked } from './tracked.mjs';

const DEPLOYS = 3;
const PATIENCE = 3; // minutes
const IDLE = `select not exists (select from rowbell.events where fanned_out_at is null)
    and not exists (select from rowbell.timers where cron is null) and not exists (select from rowbell.backfills)
    and not exists (select from rowbell.job_states j join rowbell.subscriptions s on s.id = j.subscription_id
                     where s.kind <> 'worker' and (j.state not in ('poisoned', 'cancelled') or s.customer is not null)) as idle`;
const LEFT = `select s.name, s.last_error, array(select j.state from rowbell.job_states j where j.subscription_id = s.id) as jobs,
    (select json_agg(b) from rowbell.backfills b where b.subscription_id = s.id) as backfills
  from rowbell.subscription_health s where s.kind <> 'worker'`;
const STREAMED = `select not exists (select from rowbell.events where fanned_out_at is null)
    and not exists (select from rowbell.jobs j join rowbell.subscriptions s on s.id = j.subscription_id where s.kind = 'sse') as streamed`;
const GIVE_UP = `select rowbell.cancel_jobs(name, array(select event_seq from rowbell.jobs_waiting where state = 'poisoned'))
  from unnest('{paid,shaped}'::text[]) as name`;
const REQUEUE_OBJECTS = 'select rowbell.requeue_jobs(s.name) from rowbell.subscriptions s where s.settings ? $$objects$$';

export class Story {
  trace = [];
  #release = structuredClone(FIRST);
  #timers = []; // the subjects of those that were committed, and of the schedule's runs
  #counter = 0;
  #customer;

  constructor(site, seed) {
    this.site = site;
    this.dice = new Dice(seed);
    this.writerDice = [new Dice(~seed), new Dice(seed + 0x10000)];
    this.pageDice = new Dice(seed + 0x20000);
    this.#release.hasObjects = seed % 2 === 1;
    this.#release.isTracked = seed % 3 !== 0;
  }

  async play() {
    const { site, dice } = this;
    this.#release.isPartitioned = dice.chance(0.3);
    if (this.#release.isPartitioned) this.trace.push('-- orders is partitioned');
    await site.deploy(tablesOf(this.#release));
    await this.#apply();
    // An earlier story had a table of this name, so publishing it has sent a collection event.
    await until('the first events', async () => (await site.admin('select from rowbell.events where fanned_out_at is null')).length === 0);
    await site.partner(`select rowbell.add_worker('partner', '{orders.*,sales.*}', 'b', '{"include": ["card"]}')`);
    this.#customer = await addCustomer(site);
    await site.page.open();
    for (let step = 0, undo; step < DEPLOYS; step++) {
      if (undo && dice.chance(0.4)) {
        await this.#deploy(undo);
        undo = null;
        continue;
      }
      const release = { ...structuredClone(this.#release), formerHook: undefined };
      const migrations = ['x', 'y'].map(letter => dice.pick(MIGRATIONS)(release, dice, letter + step));
      if (release.formerHook) release.formerHook = this.#release.hook;
      release.hasLostTotal ||= release.columns.total !== this.#release.columns.total && migrations.some(({ replaces }) => replaces);
      undo = { release: this.#release, statements: migrations.map(({ down = [] }) => down).reverse().flat() };
      await this.#deploy({ release, statements: migrations.flatMap(({ up = [] }) => up) });
    }
    await this.#eraseTenant();
    await this.#customer.leave();
  }

  async #eraseTenant() {
    const { site } = this, { id, tenant, status } = this.#release.columns;
    const kept = `select from rowbell.event_values v where v::text ~ 'forget me'
      union all select from rowbell.tracked_copies c where c::text ~ 'forget me'`;
    this.trace.push('-- the tenant c comes, leaves and is erased');
    for (const sql of [`insert into orders (${id}, ${tenant}, ${status}) values (0, 'c', 'forget me')`, `delete from orders where ${id} = 0`]) {
      await this.#besideWriters(site.deploy(sql));
      await this.#settle();
    }
    assert.notDeepEqual(await site.admin(kept), []);
    await this.#besideWriters(site.eraseText('forget me'));
    assert.deepEqual(await site.admin(kept), []);
    await this.#besideWriters(site.admin("call rowbell.erase_events('c')"));
    await this.#check(false);
    assert.deepEqual(await site.admin(`select from rowbell.events e join rowbell.event_values v on v.event_seq = e.seq where e.scope = 'c'`), []);
  }

  async #deploy({ release, statements }) {
    const { site, dice } = this, gainsNote = release.columns.note && !this.#release.columns.note;
    await this.#migrateBoth();
    if (this.pageDice.chance(0.6)) {
      this.trace.push('-- the stream is off until the apply');
      await this.#besideWriters(site.page.close());
    }
    Object.assign(site.customer, { token: site.customer.token + 1, rejects: dice.chance(0.5) });
    if (dice.chance(0.3)) statements.push("select rowbell.set_published('orders', '{}')");
    const ownWrite = `update orders set ${release.columns.total} = -1 where ${release.columns.id} = 1`;
    for (const sql of dice.chance(0.5) ? statements : [['lock orders, customers', ...statements, ownWrite].join('; ')]) {
      this.trace.push(sql);
      await this.#besideWriters(site.deploy(sql));
      if (dice.chance(0.2)) await this.#look();
    }
    this.#release = release;
    const poisons = release.isPartitioned && await this.#moveRow();
    await this.#besideWriters(this.#apply(), site.page.open());
    await this.#besideWriters();
    const [{ run }] = await site.deploy("select rowbell.run_timer(key => 'yearly', scope => 'a') as run");
    this.#timers.push(release.hook);
    if (gainsNote) await this.#backfill('bus');
    if (release.hasObjects) await this.#checkObjects();
    if (release.hasObjects) await this.#declareByCommand();
    await this.#check(poisons);
    await this.#checkAbsent(run);
    await site.page.check();
  }

  // One transaction alters both tables of the index's join. Between them, the table that is still free gets a write.
  async #migrateBoth() {
    const { site, dice } = this, { id, total, name } = this.#release.columns, value = ++this.#counter;
    const [first, second] = dice.pick([['orders', 'customers'], ['customers', 'orders']]);
    const alter = table => `alter table ${table} alter views type ${dice.pick(['bigint', 'numeric'])}`;
    const [before, after] = [`begin; ${alter(first)}`, `${alter(second)}; commit`];
    this.trace.push(before, after);
    await site.deploy(before);
    try {
      await site.writers[0](second === 'orders' ? `update orders set ${total} = ${value} where ${id} = 1`
        : `update customers set ${name} = 'name ${value}' where id = 1`);
      await until('the dispatchers have the write', async () => (await site.admin(STREAMED))[0].streamed, PATIENCE);
    } finally {
      await site.deploy(after);
    }
  }

  // Moves a row to the other partition. Returns true if a MERGE did so, which makes a collection event.
  async #moveRow() {
    const { site, dice } = this, { id } = this.#release.columns, merges = dice.chance(0.5) && site.hasMerge;
    const change = `set ${id} = ${100 + ++this.#counter}`, row = `${id} = ${dice.pick([2, 3, 4, 5])}`;
    const sql = merges ? `merge into orders using (select) one on ${row} when matched then update ${change}`
      : `update orders ${change} where ${row}`;
    this.trace.push(sql);
    const rows = await site.admin(`select from orders where ${row}`);
    await site.writers[0](sql);
    return merges && rows.length > 0;
  }

  #apply() {
    const file = fileOf(this.#release, this.site);
    this.trace.push(`-- apply: ${JSON.stringify(file.tables.orders)}, webhook ${this.#release.hook}`);
    this.site.writeFile(file);
    return this.#run('rowbell apply');
  }

  // The manual says to run a command again if a lock is not to be had.
  #run(command) {
    return until(command, () => this.site.shell(command).catch(error => assert.match(error.stderr, /lock/)), PATIENCE);
  }

  // The table includes `views` for as long as the type or a waiting change needs it, and the file's plan stays empty.
  async #declareByCommand() {
    const { site } = this, { name } = this.#release;
    const declare = flags => {
      this.trace.push(`-- type declare ${flags}`);
      return this.#run(`rowbell type declare order.seen ${flags}`);
    };
    const expect = async includes => {
      assert.deepEqual(await site.admin(`select 'views' = any (include) as includes from rowbell.published where name = '${name}'`), [{ includes }]);
      await site.shell('rowbell plan');
    };
    await this.#besideWriters(declare(`--from ${name} --columns views`));
    await expect(true);
    await this.#settle();
    await declare('--unset from');
    await expect(false);
  }

  // What a dispatcher does every few seconds. The lock waits for one that is doing it.
  async #look() {
    this.trace.push('-- a look');
    await this.site.admin("select rowbell.lock_gently('{}', 'share'); select from rowbell.published for update; select rowbell.published_follow()");
  }

  // Runs the remedies of some findings, as doctor prints them.
  async #follow(which) {
    for (const { problem, remedy } of await this.site.deploy(`select * from rowbell.doctor() where ${which}`)) {
      this.trace.push(`-- doctor: ${problem}: ${remedy}`);
      await (remedy.startsWith('rowbell') ? this.site.shell(remedy) : this.site.deploy(remedy));
    }
  }

  #backfill(name) {
    this.trace.push(`-- backfill ${name}`);
    return this.site.deploy(`select rowbell.backfill('${name}')`);
  }

  async #besideWriters(...work) {
    const results = await Promise.allSettled([...work, this.#write(0), this.#write(1)]);
    for (const { reason } of results) assert.ifError(reason);
  }

  // Each writer has its own rows. It may run the code of the previous release, whose statements name former columns, and a rewrite of the
  // table can fail its snapshot. An error from within a trigger has a `where`.
  async #write(number) {
    const dice = this.writerDice[number];
    for (let i = 0; i < 2; i++) {
      const { id, tenant, customer, status, total, note, name } = this.#release.columns;
      const row = 2 * dice.pick([1, 2, 3, 4]) + number, value = ++this.#counter;
      const set = change => `update orders set ${change} where ${id} = ${row}`;
      const sql = dice.pick([
        `insert into orders (${id}, ${tenant}, ${status}) values (${row}, '${dice.pick(['a', 'b'])}', 'paid') on conflict do nothing`,
        `update orders set ${total} = ${value} where ${id} % 2 = ${number} and ${id} > 1`,
        [UNCOMMITTED, dice.pick(['open', 'paid'])].map(word => set(`${status} = '${word}'`)).join('; '),
        set(`${tenant} = '${dice.pick(['a', 'b'])}'`),
        set(`${note ?? total} = ${value}, ${customer} = ${1 + number}`),
        `with gone as (delete from orders where ${id} = ${row} returning 1)
           insert into orders (${id}, ${tenant}, ${status}, ${total}) select ${row}, 'a', 'paid', ${value} from gone`,
        `delete from orders where ${id} = ${row}`,
        `update customers set ${name} = 'name ${value}' where id = ${1 + number}`,
      ]);
      const hasTimer = dice.chance(0.1);
      try {
        await this.site.writers[number](`${sql}; ${hasTimer ? `select rowbell.record_at(now(), 'due', '${value}', scope => 'a')` : ''}`);
        if (hasTimer) this.#timers.push(String(value));
      } catch (error) {
        assert.ok(['42703', '40001'].includes(error.code) && !error.where, `a write failed: ${sql}: ${error.message}\n${error.where}`);
      }
    }
  }

  async #settle() {
    await until('all is delivered', async () => {
      await this.#customer.repair();
      return (await this.site.admin(`select rowbell.requeue_jobs(states => '{waiting}'); ${IDLE}`))[0].idle;
    }, PATIENCE).catch(async error => {
      this.trace.push(`-- left: ${JSON.stringify(await this.site.admin(LEFT))}`);
      throw error;
    });
  }

  #got(path) {
    return this.site.requests.filter(request => request.path === path).map(({ body }) => body);
  }

  async #checkObjects() {
    await this.#settle();
    await this.site.admin(REQUEUE_OBJECTS);
    await checkObjects(this.site, this.#release.columns, 10_000 + ++this.#counter, () => this.#settle());
  }

  async #check(poisons) {
    const { site } = this, { columns, hook, hasObjects, isTracked } = this.#release;
    await this.#look();
    await this.#settle();
    await this.#follow("problem = 'copy is out of date'");
    await this.#settle();
    const rows = await site.admin(`select ${Object.entries(columns).map(([first, now]) => `${first === 'name' ? 'c' : 'o'}.${now} as ${first}`)}
      from orders o left join customers c on c.id = o.${columns.customer}`);
    const ofTenant = rows.filter(row => row.tenant === 'a');
    if (copyOf(this.#got('/copy')).isStale) await this.#backfill(hook);
    if (copyOf(this.#got('/batched')).isStale) await this.#backfill('batched');
    if (copyOf(this.#got(LEGACY_PATH)).isStale) await this.#backfill('legacy');
    if (copyOf(await site.messages()).isStale) await this.#backfill('bus');
    if ((await this.#copyOfTenant('a')).isStale || (await this.#copyOfTenant('b')).isStale) await this.#backfill('tenants');
    await this.#checkPaid(ofTenant.filter(row => row.status === 'paid'), poisons);

    if (isTracked) checkTracked(this.#got('/tracked'), ofTenant);
    assert.deepEqual({ webhook: copyOf(this.#got('/copy')).rows }, { webhook: valuesOf(ofTenant, ['status', 'total']) });
    assert.deepEqual({ batched: copyOf(this.#got('/batched')).rows }, { batched: valuesOf(ofTenant, ['status', 'total']) });
    assert.deepEqual({ legacy: copyOf(this.#got(LEGACY_PATH)).rows },
      { legacy: valuesOf(ofTenant, ['status', 'total']) });
    const [seen] = await site.deploy(`select rowbell.export(),
      (select json_agg(h) from rowbell.subscription_health h) as health,
      (select json_agg(distinct a.response_head) from rowbell.attempts a) as answers`);
    assert.doesNotMatch(JSON.stringify(seen), /hush|whsec_/);
    const names = ['status', 'total', 'note'].filter(name => columns[name]);
    const streamed = Object.entries(copyOf(await site.messages()).rows).map(([id, values]) => ({ id, ...values }));
    assert.deepEqual({ stream: valuesOf(streamed, names) }, { stream: valuesOf(rows, names) });
    for (const tenant of ['a', 'b']) {
      assert.deepEqual({ [tenant]: (await this.#copyOfTenant(tenant)).rows },
        { [tenant]: valuesOf(rows.filter(row => row.tenant === tenant), ['status', 'total']) });
    }
    const documents = await site.admin(`select key as id, document -> 'status' as status, document -> 'total' as total,
        document -> 'customers' -> 'name' as name
      from rowbell.search where subscription_id = (select id from rowbell.subscriptions where name = 'search')`);
    assert.deepEqual({ index: valuesOf(documents, ['status', 'total', 'name']) }, { index: valuesOf(rows, ['status', 'total', 'name']) });
    const fired = new Map(this.#got('/copy').filter(({ type }) => type === 'due').map(({ id, subject }) => [id, subject]));
    assert.deepEqual([...fired.values()].sort(), this.#timers.sort());
    assert.deepEqual(await site.admin('select subject from rowbell.timers'), [{ subject: hook }]);
    assert.deepEqual((await site.admin("select name from rowbell.subscriptions where kind = 'webhook'")).map(({ name }) => name).sort(),
      [hook, 'batched', 'legacy', 'paid', 'shaped', this.#customer.endpoint, ...hasObjects ? ['objects'] : [],
        ...isTracked ? ['tracked'] : []].sort());
    assert.deepEqual(this.#got('/shaped').filter(({ order, to }) => order === '' || to && to !== site.shapedUrl), []);
    assert.deepEqual(await site.admin("select name from rowbell.subscription_health where name = 'shaped' and last_failure_at is not null"), []);
    await this.#customer.check(this.#got('/copy'));

    assert.deepEqual(await site.admin(`select e.subject, e.scope from unnest('{${site.requests.map(({ body }) => body.id)}}'::uuid[]) as id
      join rowbell.events e on e.seq = rowbell.event_seq(id) where e.scope is distinct from 'a' and (e.scope = '*' and e.key is null) is not true`), []);
    for (const { data, scope } of await site.partner(`select data, scope, rowbell.worker_complete(array[token]) from rowbell.worker_fetch('partner', 1000)`)) {
      assert.ok(!JSON.stringify(data).includes('secret') && (!data.key || scope === 'b'), `the partner got ${JSON.stringify(data)}`);
    }
  }

  // A tenant's consumer reads its own topic, the events for all scopes, and the ends of backfills.
  async #copyOfTenant(tenant) {
    const [own, all, none] = await Promise.all([tenant, '--all', '--none'].map(scope => this.site.messages(`.${scope}`)));
    for (const [bodies, scope] of [[own, tenant], [all, '*'], [none, null]]) assert.deepEqual(bodies.filter(body => body.scope !== scope), []);
    return copyOf([...own, ...all, ...none.filter(({ type }) => type === 'rowbell.backfill.done')]);
  }

  // Nobody fetches this worker's jobs. Only the earlier runs of the schedule are cancelled, and no timer's event.
  async #checkAbsent(run) {
    const jobs = await this.site.admin(`select j.state, e.data ? 'planned_at' and e.seq <> rowbell.event_seq('${run}') as earlier
      from rowbell.job_states j join rowbell.subscriptions s on s.id = j.subscription_id join rowbell.events e on e.seq = j.event_seq
     where s.name = 'absent'`);
    assert.equal(jobs.length, this.#timers.length);
    assert.deepEqual(jobs.filter(({ state, earlier }) => state !== (earlier ? 'cancelled' : 'ready')), []);
  }

  // The receiver of paid orders is not told of those that stop being paid, so its copy may have more rows.
  async #checkPaid(rows, poisons) {
    const { site } = this, expected = valuesOf(rows, ['status', 'total']);
    const copy = () => Object.fromEntries(rows.map(({ id }) => [id, copyOf(this.#got('/paid')).rows[id]]));
    const poisoned = () => site.admin(`select s.name, j.last_class, (select last_error from rowbell.subscription_health where id = s.id), rowbell.condition_lacks(s.id, j.event_seq)
      from rowbell.jobs_waiting j join rowbell.subscriptions s on s.id = j.subscription_id where j.state = 'poisoned' and s.name <> 'partner'`);
    if (poisons) await site.admin(GIVE_UP);
    assert.deepEqual(await poisoned(), []);
    if (!isDeepStrictEqual(copy(), expected)) await this.#follow("subject ~ ' paid$'");
    await this.#settle();
    assert.deepEqual({ paid: copy() }, { paid: expected });
    for (const { type, data } of this.#got('/paid')) {
      assert.ok(type === 'rowbell.backfill.done' || data.new.status === 'paid', `not paid: ${JSON.stringify(data)}`);
    }
  }
}
