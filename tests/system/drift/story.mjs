// Plays one story, and checks the rule after each step: events and documents are those of the oracle, or doctor names the table and its
// remedies make them so. A warning excuses nothing. The story takes the place of relay and dispatcher, so that a seed always plays the same
// way: it reads the outbox, and calls the functions that a dispatcher calls.
import assert from 'node:assert/strict';
import { Dice } from '../../support/dice.mjs';
import { CHANGES, WRITES, restore } from './actions.mjs';
import { column, createTable, included, insert, literal, newModel, publish, table } from './application.mjs';
import { documentText, eventText, expectedDocuments, expectedEvents, expectedValues, isPrivate, staleColumns, valuesText, wholeTable } from './oracle.mjs';

const STEPS = 3;

// The actions of a seed: { step, name, seed }. Each has its own seed, so it stays the same when others are left out.
export function plot(seed) {
  const dice = new Dice(~seed), actions = [];
  const writes = ['insert', 'insert', 'update', 'update', 'update a key', ...Object.keys(WRITES)];
  const changes = ['dispatch', 'publish again', 'change an option', 'rewrite', 'swap', 'add a partition', 'remove a partition', ...Object.keys(CHANGES)];
  for (let step = 0; step < STEPS; step++) {
    const names = Array.from({ length: dice.pick([2, 3, 4, 5]) }, () => dice.pick(dice.chance(0.5) ? writes : changes));
    if (dice.chance(0.01)) names.unshift('restore');
    actions.push(...names.map(name => ({ step, name, seed: dice.number() })));
  }
  return actions;
}

export class Story {
  trace = [];
  rows = [];
  state = {};
  #jobs = []; // the events that the index has yet to process
  #owed = new Map(); // from each column in which pages are out of date to the statement that changed it

  constructor(world, seed) {
    this.world = world;
    this.dice = new Dice(seed);
    this.model = newModel(this.dice, world.version, seed % 2 === 1);
  }

  log(line) {
    this.trace.push(line.replace(/\s+/g, ' ').replace(/x{100,}/g, long => `x(${long.length} times)`));
  }

  async play(actions) {
    await this.#begin();
    for (const [i, { step, name, seed }] of actions.entries()) {
      const action = this.state.over ? null : WRITES[name] ?? (this.state.broken ? null : CHANGES[name] ?? restore);
      await action?.(this, new Dice(seed), this.model);
      if (actions[i + 1]?.step !== step) await this.#endStep(new Dice(~seed));
    }
  }

  async #begin() {
    const { model, dice, world } = this;
    await world.reset(model.follow);
    this.log(`select rowbell.follow_ddl(${model.follow})`);
    await this.aside(createTable(model));
    if (model.form.tree) {
      await CHANGES['add a partition'](this, dice, model);
      await CHANGES['add a partition'](this, dice, model);
    }
    if (!model.form.isRefused) await this.aside(insert(model, dice));
    else await assert.rejects(this.aside("select rowbell.publish('t', key => '{k1}')"), /is not unique/);
    await this.aside(publish(model));
    const options = JSON.stringify({ target: 'postgres', columns: model.index.columns });
    [{ id: this.indexId }] = await this.aside(`select rowbell.add_index('i', '{*}', ${literal(model.index.scope ?? null)}, '${options}',
      all_scopes => ${!model.index.scope}) as id`);
    this.state = {};
    await this.quiet('select');
  }

  // Runs statements that no subscriber needs to hear of.
  aside(sql) {
    this.log(sql);
    return this.world.write(sql);
  }

  // Returns the rows before, and the new events for subscribers.
  async #observe() {
    const { model } = this, before = this.rows;
    const columns = Object.keys(model.columns).map(name => `${column(model, name)} as ${name}`);
    this.rows = await this.world.read(`select ${columns.join(', ')} from ${table(model)} order by serial`);
    const events = await this.world.read(`select e.seq, t.type, e.op, e.scope, e.key, e.subject,
             to_jsonb(rowbell.values_old(v.old, v.new, v.unchanged)) as old, to_jsonb(v.new) as new
      from rowbell.events e join rowbell.event_types t on t.id = e.type_id left join rowbell.event_values v on v.event_seq = e.seq where e.seq > ${this.seen ?? 0} order by e.seq`);
    this.seen = events.at(-1)?.seq ?? this.seen;
    this.#jobs.push(...events.filter(({ op, scope }) => !op || !model.index.scope || ['*', model.index.scope].includes(scope?.split('\x1f')[0])));
    const texts = events.filter(({ op }) => op).map(({ type, op, scope, key }) => eventText(type.slice(0, -op.length - 1), op, scope, key));
    if (texts.length > 0) this.log(`  -- events: ${texts.join(' ')}`);
    // If the scope has just changed, the pages that are out of date have the former one. Those of a former name get nothing more.
    const wholes = ['create', 'update', 'delete'].map(op => wholeTable(model, op));
    if (texts.some(text => wholes.includes(text) || this.wholes?.includes(text)) || this.name !== model.options.name) this.#owed.clear();
    this.wholes = wholes;
    this.name = model.options.name;
    return { before, events: texts.sort(), rowEvents: events.filter(({ key }) => key !== null) };
  }

  async write(ops, sql) {
    try {
      await this.aside(sql);
    } catch (error) {
      this.log(`  -- refused: ${error.message}`);
      await this.world.write('rollback');
      // A constraint of the application, or a range that a temporal key cannot have.
      assert.ok(error.code.startsWith('23'), `a write failed: ${error.message}`);
      ops = [];
    }
    const { before, events, rowEvents } = await this.#observe();
    const expected = expectedEvents(this.model, ops, before, this.rows);
    if (this.state.blind && events.length === 0 && expected.length > 0) {
      for (const name of staleColumns(before, this.rows)) this.#owed.set(name, sql);
    } else if (this.state.keyless) {
      const scopeOf = text => JSON.parse(text)[1];
      assert.ok(rowEvents.length === 0 && expected.every(text => events.map(scopeOf).includes(scopeOf(text))), 'a collection event is missing');
    } else {
      // Without the trigger of the root, each partition reports a TRUNCATE.
      assert.deepEqual(this.state.blind ? [...new Set(events)] : events, expected, 'the events of a write are wrong');
    }
    if (this.model.hasValues) {
      const columns = included(this.model);
      assert.deepEqual(rowEvents.map(event => valuesText(event.op, event.key, columns, JSON.parse(event.old), JSON.parse(event.new))),
        expectedValues(this.model, columns, rowEvents, before, this.rows), 'the values of a write are wrong');
    }
  }

  async change(sql) {
    this.state.changed = true;
    await this.quiet(sql);
  }

  async quiet(sql) {
    const isFirst = this.seen === undefined;
    await this.aside(sql);
    const { before, events } = await this.#observe();
    if (isFirst) return;
    assert.ok(events.length === 0 || this.state.changed, 'an event was sent although nothing changed');
    assert.ok(events.every(text => JSON.parse(text)[2] === null), 'a row event was sent without a write');
    const isTold = events.some(text => JSON.parse(text)[1] === (this.model.options.scope ? '*' : null));
    const owed = isTold ? [] : staleColumns(before, this.rows).filter(name => !isPrivate(this.model, name));
    for (const name of owed) this.#owed.set(name, sql);
  }

  // A dispatcher's periodic look at the tables, and then its jobs.
  async dispatch() {
    await this.quiet(`select set_config('story.settled', rowbell.published_follow_changed(
      nullif(current_setting('story.settled', true), '')::bigint[])::text, false)`);
    this.state.restored = false;
    await this.#runJobs();
  }

  // A job that fails stays, unless a dispatcher would poison it.
  async #runJobs() {
    const { world, indexId } = this, waiting = [];
    const isRetried = state => state !== '55000';
    const rowJobs = this.#jobs.filter(({ key }) => key !== null);
    if (rowJobs.length > 0) {
      const failed = await world.read(`select seq, state from rowbell.index_write(${indexId}, '{${rowJobs.map(({ seq }) => seq)}}')`);
      waiting.push(...rowJobs.filter(job => failed.some(({ seq, state }) => seq === job.seq && isRetried(state))));
    }
    for (const job of new Map(this.#jobs.filter(({ key }) => key === null).map(each => [each.subject, each])).values()) {
      try {
        const step = `select phase from rowbell.index_walk_step(${indexId}, ${job.seq}, ${literal(job.subject)}, 5)`;
        for (let steps = 0; (await world.read(step))[0].phase !== 'done'; steps++) assert.ok(steps < 100, 'a walk does not end');
      } catch (error) {
        if (error instanceof assert.AssertionError) throw error;
        this.log(`  -- the walk fails: ${error.message}`);
        if (isRetried(error.code)) waiting.push(job);
      }
    }
    this.#jobs = waiting;
  }

  // The whole of doctor is slow, so its checks of tables are asked first. No process runs, and so nothing claims the jobs.
  async #doctor() {
    if ((await this.world.read('select from rowbell.doctor_publications() union all select from rowbell.doctor_writes()')).length === 0) return [];
    // The index covers unwatched columns and tables without a key on purpose.
    return this.world.read(`select * from rowbell.doctor() where problem not in ('no process', 'backlog')
      and (problem, subject) not in (select problem, 'subscription ' || name from rowbell.doctor_problems()
        where problem not in ('values are not read', 'column is not included'))`);
  }

  async #mend() {
    const { model, state } = this;
    let findings = await this.#doctor();
    assert.ok(findings.length === 0 || state.changed, `a false alarm: ${JSON.stringify(findings)}`);
    assert.ok(findings.some(({ severity }) => severity === 'critical') || !state.decision,
      'doctor does not say that capture needs a person');
    if (state.decision) {
      await this.change(state.decision());
      findings = await this.#doctor();
    }
    const names = new RegExp(`^(${model.options.name}|public\\.(part\\d+|"?${model.table}"?|old\\d+)|attic\\..*)$`);
    for (let round = 0; findings.length > 0; round++) {
      // The worst problem first, as a person would; but publish refuses a key that is not unique.
      const { problem, subject, remedy } = findings.find(each => each.problem === 'key is not unique') ?? findings[0];
      this.log(`-- doctor: ${findings.map(each => `${each.problem}: ${each.subject}`).join('; ')}`);
      assert.ok(round < 3, `the remedies do not end: ${problem}`);
      assert.match(subject, names, 'doctor names something else');
      // Each trigger that is left over has its own line.
      const remedies = findings.filter(each => each.problem === problem && each.remedy.startsWith('drop trigger')).map(each => each.remedy);
      await this.change(remedies.join('; ') || remedy);
      findings = await this.#doctor();
    }
  }

  async #endStep(dice) {
    const { model, state } = this;
    if (state.changed && dice.chance(0.3)) await this.dispatch();
    if (state.changed || dice.chance(0.25)) await this.#mend();
    await this.#runJobs();
    this.log('-- end of step');
    for (const [name, sql] of this.#owed) assert.ok(!model.columns[name], `pages were not told, and doctor is silent, after: ${sql}`);
    if (model.options.key.length > 0) {
      const found = await this.world.read(`select key, scope, document from rowbell.search where name = '${model.options.name}'`);
      assert.deepEqual(found.map(({ key, scope, document }) => documentText(model, key, scope, JSON.parse(document))).sort(),
        expectedDocuments(model, this.rows), 'the documents are wrong, and doctor is silent');
    }
    this.state = {};
  }
}
