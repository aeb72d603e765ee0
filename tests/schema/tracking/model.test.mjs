// A seeded model of G11. Three writers change the forum while two dispatchers work and are killed. After each round, all
// that each receiver has got is audited. A root's next change would hide one that was missed, so rounds are short, and
// each kind of write is also audited alone.
// dev/test --seed gives other runs. A seed fixes the writes, but not the timing.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isDeepStrictEqual as equal } from 'node:util';
import { openTables } from '../objects/warm_shop.mjs';
import { Dice } from '../../support/dice.mjs';
import { auditCopy, auditSteps } from './audit.mjs';
import { SOURCE, TABLES, declare } from './forum.mjs';

/** @typedef {(statements: string) => Promise<any[]>} Session */

const { ROWBELL_TEST_SEED: FIRST_SEED = 1, ROWBELL_TEST_SEEDS: SEEDS = 1 } = process.env;
const PLAIN_ROUNDS = 12; // besides those with an incident
const WRITERS = 3, TRANSACTIONS = 4; // of a writer in a round
const TENANTS = ['a', 'b', 'c'], BOARDS = 4, CARDS = 10, USERS = 6, LABELS = 4, COMMENTS = 40;
const CONFLICTS = ['23503', '23505', '40P01']; // between the writers: a key that is gone or taken, and a deadlock

// Expressions read these tables, and see their soft-deleted rows.
const READ_TABLES = `set role shop; create table labels (id int primary key, name text, deleted_at timestamptz, views int);
  alter table comments add label_id int references labels on delete set null, add pin_id int, add editor_id int;
  create table votes (id serial primary key, comment_id int, gone bool);
  create index on comments (label_id); create index on comments (pin_id); create index on comments (editor_id);
  create index on votes (comment_id); reset role;
  select rowbell.publish_table('labels', '{"soft_delete": "deleted_at", "include": ["name"]}'),
    rowbell.publish_table('votes', '{"soft_delete": "gone", "include": ["comment_id"]}')`;
const ROWS = `insert into labels select i, 'label ' || i, case when i % 2 = 0 then now() end from generate_series(1, ${LABELS}) i;
  insert into boards values (3, 'c'), (4, 'a');
  insert into cards select i, 1 + i % ${BOARDS} from generate_series(3, ${CARDS}) i;
  insert into users select i, 'user ' || i from generate_series(3, ${USERS}) i;
  insert into comments select i, 1 + i % ${CARDS}, 1 + i % ${USERS}, 'first ' || i from generate_series(1, ${COMMENTS} - 5) i;
  insert into files (comment_id, name) select id, 'first' from comments;
  update comments set label_id = 1 + id % ${LABELS}, pin_id = 1, editor_id = 1 + id / 2 % ${USERS};
  insert into votes (comment_id, gone) select id, id % 2 = 0 from comments`;
const TRUTH = `select b.tenant, c.id::text as key, jsonb_build_object('body', c.body, 'n', c.n,
    'by', (select jsonb_build_object('name', name) from users where id = c.user_id),
    'files', array(select jsonb_build_object('name', name) from files where comment_id = c.id order by id),
    'pin', (select jsonb_build_object('name', name) from labels where id = c.pin_id and deleted_at is null),
    'label', (select name from labels where id = c.label_id), 'editor', (select name from users where id = c.editor_id),
    'votes', (select count(*) from votes where comment_id = c.id),
    'sum', (select sum(size) + c.n from files where comment_id = c.id)) as object
  from comments c join cards k on k.id = c.card_id join boards b on b.id = k.board_id
  where not c.hidden and b.deleted_at is null`;
const END_LEASES = `update rowbell.jobs set lease_until = now()
  where ctid = any (array(select ctid from rowbell.jobs where lease_until > now() for update skip locked))`;

// Two trackers have the same objects. The types prompt.* share one by `of`, and the type settled.* has the other.
const FAMILIES = ['prompt', 'settled'];
const DEFINITION = {
  ...SOURCE,
  join: [...SOURCE.join, 'pin=labels(pin_id).name', 'editor=users(editor_id).id', 'votes=votes[comment_id].id'],
  compute: {
    sum: 'select sum(size) + new.n from files where comment_id = new.id',
    label: 'select name from labels where id = new.label_id', // its link is derived
    editor: 'select name from users where id = new.editor_id',
    votes: 'select count(*) from votes where comment_id = new.id',
  },
};
// Each edit keeps a member's meaning, and follows a write that changes only that member.
const EDITS = {
  sum: ['update files set size = size + 1', 'select new.n + sum(size) from files where comment_id = new.id'],
  votes: ['insert into votes (comment_id) select id from comments', 'select count(id) from votes where comment_id = new.id'],
};
/** @param {string} name @param {object} compute */
const typesNamed = (name, compute) => declare(`prompt.${name}`, { ...DEFINITION, compute, operations: ['create'] })
  + ['update', 'delete'].map(op => declare(`prompt.${op}d`, { of: `prompt.${name}`, operations: [op] })).join('')
  + declare(`settled.${name}`, { ...DEFINITION, compute, track: { ...SOURCE.track, settle: '100ms' } });

/** Returns a statement of each kind, with its weight. @param {Dice} dice @returns {[number, string][]} */
function writes(dice) {
  const upTo = (/** @type {number} */ most) => 1 + dice.number() % most;
  const [comment, other, card, board, user, label, fresh] = [COMMENTS, COMMENTS, CARDS, BOARDS, USERS, LABELS, 1e9].map(upTo);
  const set = (/** @type {string} */ change) => `update comments set ${change} where id = ${comment}`;
  const create = `insert into comments values (${comment}, ${card}, ${user}, '${fresh}') on conflict do nothing`;
  const remove = `delete from comments where id = ${comment}`;
  return [
    [4, `insert into labels values (${label}, '${fresh}') on conflict (id) do update set name = excluded.name`],
    [2, `update labels set name = '${fresh}' where deleted_at is not null`], [1, `delete from labels where id = ${label}`],
    [2, `update labels set deleted_at = ${dice.pick(['now()', 'null'])}, views = ${fresh} where id = ${label}`],
    [4, set(`label_id = (select id from labels where id = ${label}), editor_id = ${user}`)],
    [3, `insert into votes (comment_id, gone) values (${comment}, ${dice.chance(0.5)})`],
    [3, `update votes set comment_id = ${other}, gone = ${dice.chance(0.5)} where comment_id = ${comment}`],
    [2, `delete from votes where comment_id = ${comment}`],
    [8, create], [2, remove], [2, `${remove}; ${create}`], [3, set(`id = ${other}`)],
    [8, set(`n = ${upTo(2)}`)], [3, set(`user_id = ${user}`)], [4, set(`hidden = ${dice.pick([true, null, false, false, false])}`)],
    [5, set(`card_id = ${card}, body = '${fresh}'`)],
    [4, `update ${dice.pick(['boards', 'cards', 'comments', 'users'])} set views = ${fresh} where id = ${board}`],
    [8, `insert into files (comment_id, name) values (${comment}, '${fresh}')`], [3, `delete from files where comment_id = ${comment}`],
    [4, `update files set comment_id = ${other} where comment_id = ${comment}`],
    [4, `update files set size = ${upTo(9)} where comment_id = ${comment}`],
    [6, `insert into cards values (${card}, ${board}) on conflict (id) do update set board_id = ${board}`],
    [4, `insert into boards values (${board}, '${dice.pick(TENANTS)}') on conflict (id) do update set tenant = excluded.tenant`],
    [4, `update boards set deleted_at = ${dice.chance(0.25) ? 'now()' : 'null'} where id = ${board}`],
    [4, `insert into users values (${user}, '${upTo(3)}') on conflict (id) do update set name = excluded.name`],
    [2, `delete from ${dice.pick([`boards where id = ${board}`, `cards where id = ${card}`, `users where id = ${user}`])}`],
    [2, `savepoint part; ${set("body = 'rolled back'")}; rollback to part`],
    [2, `${set("body = 'overwritten'")}; ${set(`body = '${fresh}'`)}`],
  ];
}

/** Returns a statement. @param {Dice} dice */
const anyWrite = dice => dice.pick(writes(dice).flatMap(([weight, statement]) => Array(weight).fill(statement)));

/** Returns statements whose events do not name their rows. @param {Dice} dice @param {boolean} truncates */
function bulkWrite(dice, truncates) {
  const table = dice.pick(['comments', 'files', 'cards', 'users']), some = `id % 7 = ${dice.number() % 7}`;
  return truncates
    ? `create temp table kept on commit drop as table ${table}; truncate ${table};
       insert into ${table} select * from kept where not ${some}`
    : `set local rowbell.capture = 'collection'; update comments set n = n + 1 where id % 3 = 0;
       update comments set hidden = false; delete from ${table} where ${some}`;
}

class Model {
  /** The objects that each tenant has had under each key. @type {Map<string, object[]>} */
  #history = new Map();
  /** @type {{ name: string, tenant: string, isLate: boolean }[]} */
  #receivers = [];
  /** @type {any[]} */
  bodies = [];

  /** @param {Awaited<ReturnType<openTables>>} forum */
  constructor(forum) {
    this.forum = forum;
  }

  /** @param {string} tenant @param {boolean} isLate */
  async addReceivers(tenant, isLate) {
    for (const family of FAMILIES) {
      const name = `${family}-${tenant}-${this.#receivers.length}`;
      this.#receivers.push({ name, tenant, isLate });
      await this.forum.addWebhook(name, `${family}.*`, tenant, { deadline_ms: 2000, retry: Array(20).fill(200) });
      if (isLate) await this.forum.sql(`set local role partner; select rowbell.backfill('${name}')`);
    }
  }

  /**
   * Transactions overlap, but their commits take turns, so that each can read the state that it commits. One that
   * truncates would block that read, so it waits for the others.
   * @param {Session} writer @param {string[]} statements
   */
  async transact(writer, statements, commits = true) {
    try {
      await writer(`begin; select pg_advisory_xact_lock${statements.join().includes('truncate') ? '' : '_shared'}(1)`);
      for (const statement of statements) await writer(statement);
    } catch (error) {
      if (!CONFLICTS.includes(/** @type {any} */ (error).code)) throw error;
      commits = false;
    }
    if (!commits) return writer('rollback');
    await writer('select pg_advisory_xact_lock(2)');
    for (const { tenant, key, object } of await writer(TRUTH)) {
      const known = this.#history.get(`${tenant} ${key}`) ?? [];
      if (!equal(known[0], object)) this.#history.set(`${tenant} ${key}`, [object, ...known]);
    }
    return writer('commit');
  }

  /** Waits for all deliveries, and returns a line for each fault. @param {string} [redefined] a member */
  async audit(redefined) {
    await this.forum.untilNone('the backfills end', 'table rowbell.backfills');
    const arrived = await this.forum.settled();
    // `previous` lacks a member that was just redefined, so it gets the value that the receiver has.
    for (const { path, data } of redefined ? arrived : []) {
      const held = this.bodies.filter(body => body.path === path && body.data.key === data.key)
        .reduce((a, b) => (a.data.version > b.data.version ? a : b));
      data.previous = { [redefined]: held.data.object[redefined], ...data.previous };
    }
    this.bodies.push(...arrived);
    const rows = await this.forum.sql(TRUTH);
    return [...await this.forum.poisoned(), ...this.#receivers.flatMap(({ name, tenant, isLate }) => {
      const bodies = this.bodies.filter(({ path }) => path === name);
      /** @type {(key: string, object: object) => boolean} */
      const wasTrue = (key, object) => (this.#history.get(`${tenant} ${key}`) ?? []).some(known => equal(known, object));
      const present = new Map(rows.filter(row => row.tenant === tenant).map(({ key, object }) => [key, object]));
      return [...auditSteps(bodies, wasTrue, isLate), ...auditCopy(bodies, present)].map(({ text }) => `${name}: ${text}`);
    })];
  }
}

/** @param {import('node:test').TestContext} t @param {number} seed */
async function play(t, seed) {
  const forum = await openTables(t, `${TABLES}; ${READ_TABLES}; delete from comments`), model = new Model(forum), dice = new Dice(seed);
  const writers = await Promise.all(Array.from({ length: WRITERS }, forum.connect));
  for (const writer of writers) await writer("set deadlock_timeout = '50ms'; set session authorization shop");
  const compute = { ...DEFINITION.compute };
  await forum.sql(typesNamed('first', compute));
  for (const tenant of TENANTS) await model.addReceivers(tenant, false);
  forum.start('relay');
  const dispatchers = [forum.start('dispatcher'), forum.start('dispatcher')];
  await forum.gets({});
  /** @param {string} what @param {string} [redefined] */
  async function check(what, redefined) {
    const faults = await model.audit(redefined);
    assert.ok(faults.length === 0, `${what} fails; `
      + `dev/test tests/schema/tracking/model.test.mjs --seed ${seed} plays it again.\n${faults.slice(0, 10).join('\n')}`);
  }
  for (const statement of [ROWS, ...writes(dice).map(([, write]) => write)]) {
    await model.transact(writers[0], [statement]);
    await check(statement);
  }
  const setTrackers = (/** @type {string} */ state) =>
    forum.sql(`select rowbell.set_subscription_state(name, '${state}') from rowbell.subscriptions where kind = 'tracker'`);
  for (const [member, [statement, expression]] of Object.entries(EDITS)) {
    await setTrackers('paused');
    await model.transact(writers[0], [statement]);
    await forum.sql(typesNamed('first', Object.assign(compute, { [member]: expression })));
    await setTrackers('active');
    await check(`the edit of ${member}`, member);
  }

  /** What happens in the middle of a round. Most have no bulk write, because its walk would hide a missed change. */
  const incidents = {
    bulk: () => model.transact(writers[0], [bulkWrite(dice, false)]),
    truncate: () => model.transact(writers[0], [bulkWrite(dice, true)]),
    rename: () => forum.sql(FAMILIES.map(family => declare(`${family}.first`, null)).join('') + typesNamed('second', compute)),
    join: () => model.addReceivers(dice.pick(TENANTS), true),
    async kill() {
      await dispatchers.shift()?.();
      dispatchers.push(forum.start('dispatcher'));
      await forum.sql(END_LEASES);
    },
  };
  const { bulk, truncate, rename, join, kill } = incidents, rounds = Array(PLAIN_ROUNDS).fill(null);
  for (const incident of [bulk, bulk, truncate, truncate, rename, join, join, kill, kill, kill, kill]) {
    rounds.splice(dice.number() % rounds.length, 0, incident);
  }
  for (const [round, incident] of rounds.entries()) {
    await Promise.all(writers.map(async (writer, number) => {
      const own = new Dice(dice.number());
      for (let nth = 0; nth < TRANSACTIONS; nth++) {
        if (number === 0 && nth === TRANSACTIONS / 2) await incident?.();
        await model.transact(writer, Array.from({ length: own.pick([1, 1, 2, 3]) }, () => anyWrite(own)), own.chance(0.95));
      }
    }));
    await check(`round ${round} (${incident?.name ?? 'only writes'})`);
  }
  t.diagnostic(`seed ${seed}: ${model.bodies.length} deliveries`);
  for (const op of ['create', 'update', 'delete', 'read']) assert.ok(model.bodies.some(({ data }) => data.op === op), `no ${op} was checked`);
}

test("G11: after random writes, each receiver has its tenant's objects, and has got only true differences", async t => {
  for (let seed = Number(FIRST_SEED); seed < Number(FIRST_SEED) + Number(SEEDS); seed++) await t.test(`seed ${seed}`, own => play(own, seed));
});
