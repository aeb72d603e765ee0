// What can happen in a story. An action changes the model and tells the story what to run. It does nothing where it does not apply, so any
// subsequence of a story is a story.
//
// story.write   a statement whose events the oracle knows exactly
// story.quiet   must cause no event and no finding of doctor
// story.change  may need a collection event or a remedy
// story.state   lasts until the end of the step:
//   keyless the key or the soft-delete column is lost, so events name no row
//   blind   writes may be missed
//   moved   Rowbell may not know the table's present name or columns
//   broken  only writes can follow
import pg from 'pg';
import { bounds, column, fresh, insert, literal, optionsJson, publish, table, value, writable } from './application.mjs';

const some = (model, dice) => dice.pick(['true', `${column(model, 'serial')} % 2 = 0`, `${column(model, 'serial')} % 3 = 1`]);
const one = (story, dice) => `${column(story.model, 'serial')} = ${dice.pick(story.rows)?.serial ?? 0}`;
const present = (model, names) => names.filter(name => model.columns[name]);
const target = (model, dice) => (model.parts.length > 0 && dice.chance(0.4) ? `public.part${dice.pick(model.parts)}` : table(model));
const ownColumns = model => present(model, ['k1', 'k2']);

function alterColumns(story, sql, losesAddress = false) {
  if (!story.model.follow) Object.assign(story.state, { keyless: story.state.keyless || losesAddress, moved: true });
  return story.change(`alter table ${table(story.model)} ${sql}`);
}

function changeOption(model, dice) {
  const { options } = model;
  const [names, change] = dice.pick([
    [['scope', 'subscope'], () => Object.assign(options, dice.pick([{ scope: false, subscope: false }, { scope: true, subscope: dice.chance(0.4) }]))],
    [['soft_delete'], () => { options.softDelete = !options.softDelete && Boolean(model.columns.gone); }],
    [['watch'], () => { options.watch = options.watch ? null : present(model, ['title', 'amount']); }],
    [['key'], () => { options.key = options.key === model.ownKey && !model.form.tree ? ['n'] : model.ownKey; }],
    [['capture'], () => { options.capture = options.capture === 'rows' ? 'collection' : 'rows'; }],
    [['name'], () => { options.name = options.name === 't' ? 'other' : 't'; }],
  ]);
  change();
  return names;
}

// A copy of the table with other values, under a new name.
async function copy(story) {
  const { model } = story, name = fresh(model, 'copy');
  const names = writable(model).map(each => column(model, each)).join(', ');
  await story.aside(`create table public.${name} (like ${table(model)} including all);
    insert into public.${name} (${names}) select ${names} from ${table(model)} where ${column(model, 'serial')} % 4 > 0;
    update public.${name} set ${column(model, 'note')} = '${name}'`);
  return `alter table public.${name} rename to ${pg.escapeIdentifier(model.table)}`;
}

export const WRITES = {
  insert(story, dice, model) {
    const part = model.parts.length > 0 && dice.chance(0.4) ? dice.pick(model.parts) : undefined;
    return story.write(['create'], insert(model, dice, part === undefined ? undefined : `public.part${part}`, part));
  },
  update(story, dice, model) {
    const name = dice.pick(present(model, ['tenant', 'gone', 'title', 'amount', 'mood']));
    return story.write(['update'], `update ${target(model, dice)} set ${column(model, name)} = ${value(model, dice, name)} where ${some(model, dice)}`);
  },
  'update a key'(story, dice, model) {
    const name = dice.pick(writable(model).filter(each => /^(k.|n)$/.test(each)));
    return story.write(['update'], `update ${table(model)} set ${column(model, name)} = ${value(model, dice, name)} where ${one(story, dice)}`);
  },
  delete(story, dice, model) {
    return story.write(['delete'], `delete from ${target(model, dice)} where ${dice.chance(0.7) ? one(story, dice) : some(model, dice)}`);
  },
  truncate: (story, dice, model) => story.write(['truncate'], `truncate ${target(model, dice)}`),
  'roll back': (story, dice, model) => story.write([], `begin; delete from ${table(model)}; rollback`),
};

export const CHANGES = {
  maintain(story, dice, model) {
    return story.quiet(dice.pick([`vacuum full ${table(model)}`, `analyze ${table(model)}`,
      `alter table ${table(model)} alter ${column(model, 'amount')} set statistics ${++model.counter}`,
      `create index on ${table(model)} (${column(model, 'amount')})`, `alter type public.mood add value '${fresh(model, 'mood')}' before '${model.moods[0]}'`]));
  },
  async cluster(story, dice, model) {
    if (model.form.tree) return;
    const name = fresh(model, 'order');
    await story.quiet(`create index ${name} on ${table(model)} (${column(model, 'amount')}); cluster ${table(model)} using ${name}`);
  },
  // It takes the name of the publication, or a name that the table had.
  async 'add an unrelated table'(story, dice, model) {
    const name = dice.pick(['t', 'other']);
    if (model.table !== name) await story.quiet(`create table if not exists public.${name} (n int primary key, body text)`);
  },
  'dispatch': story => story.dispatch(),

  async 'publish again'(story, dice, model) {
    const { options } = model, { softDelete, watch, key } = options;
    const names = dice.chance(0.7) ? changeOption(model, dice) : [];
    // The table keeps the options that the call leaves out.
    Object.assign(options, { softDelete: options.softDelete || softDelete, watch: options.watch ?? watch },
      model.hasPrimaryKey && options.key === model.ownKey && { key });
    const keepsScope = !names.includes('scope') && !story.state.moved && dice.chance(0.5);
    await story[names.includes('name') ? 'change' : 'quiet'](publish(model, keepsScope));
    Object.assign(story.state, { keyless: false, blind: false });
  },
  async 'change an option'(story, dice, model) {
    if (story.state.restored && story.state.moved) return;
    const changes = Object.fromEntries(changeOption(model, dice).map(name => [name, optionsJson(model)[name]]));
    await story['name' in changes ? 'change' : 'quiet'](`select rowbell.set_published(${literal(table(model))}, ${literal(JSON.stringify(changes))})`);
    Object.assign(story.state, { keyless: false, blind: false });
  },
  async 'unpublish for a time'(story, dice, model) {
    if (story.state.moved) return;
    await story.aside(`select rowbell.unpublish(${literal(table(model))}); update ${table(model)} set ${column(model, 'note')} = '${fresh(model, 'v')}'`);
    await story.change(publish(model));
  },

  'write quietly'(story, dice, model) {
    const name = dice.pick(present(model, ['tenant', 'gone', 'title', 'amount']));
    const write = dice.pick([`update ${target(model, dice)} set ${column(model, name)} = ${value(model, dice, name)} where ${some(model, dice)}`,
      `delete from ${target(model, dice)} where ${some(model, dice)}`]);
    return story.change(`set local rowbell.capture = 'off'; ${write}`);
  },
  rewrite(story, dice, model) {
    const name = dice.pick(present(model, ['tenant', 'title', 'amount', 'note']));
    const using = name === 'amount' ? `${column(model, name)} + 10` : `concat(${column(model, name)}, '${dice.pick(['', 'z'])}')`;
    if (name === 'amount') model.types.amount = dice.pick(['int', 'bigint']);
    return story.change(`alter table ${table(model)} alter ${column(model, name)} type ${model.types[name]} using ${using}`);
  },
  async 'rewrite the key'(story, dice, model) {
    if (!model.columns.k1 || model.form.computed || model.form.types) return;
    model.types.k1 = dice.pick(['text', 'bigint', 'numeric']);
    await story.change(`alter table ${table(model)} alter ${column(model, 'k1')} type ${model.types.k1} using ${column(model, 'serial')} + ${++model.counter}000`);
  },
  async 'rewrite the flag'(story, dice, model) {
    if (!model.columns.gone) return;
    model.types.gone = model.types.gone === 'date' ? 'boolean' : 'date';
    await story.change(`alter table ${table(model)} alter ${column(model, 'gone')} type ${model.types.gone} using ${value(model, dice, 'gone')}::${model.types.gone}`);
  },
  'rename a label'(story, dice, model) {
    const old = model.moods.pop();
    model.moods.push(fresh(model, 'mood'));
    return story.change(`alter type public.mood rename value '${old}' to '${model.moods[1]}'`);
  },
  'add a column'(story, dice, model) {
    const name = fresh(model, 'extra');
    model.columns[name] = name;
    return story.change(`alter table ${table(model)} add ${name} text ${dice.pick(['', "default 'x'", 'default left(random()::text, 0)'])}`);
  },
  // It counts as absent, so the model does not learn of it. Reading it would fail.
  async 'add a virtual column'(story, dice, model) {
    if (story.world.version < 18) return;
    const name = fresh(model, 'virtual');
    await story.quiet(`alter table ${table(model)} add ${name} int generated always as (1 / (${column(model, 'serial')} * 0)) virtual`);
  },
  async 'make it unlogged'(story, dice, model) {
    if (!model.form.tree) await story.change(`alter table ${table(model)} set unlogged`);
  },
  // As a dump does when it is loaded as another schema. The clone's writes make no events.
  async 'clone with the triggers'(story, dice, model) {
    if (model.form.tree || story.state.moved || story.state.restored) return;
    const clone = `attic.${fresh(model, 'clone')}`, names = writable(model).map(each => column(model, each)).join(', ');
    await story.change(`create table ${clone} (like ${table(model)} including all);
      do $$ begin execute (select string_agg(regexp_replace(pg_get_triggerdef(oid), ' ON .*? (REFERENCING|FOR EACH) ', ' ON ${clone} \\1 '), ';')
                             from pg_trigger where tgrelid = ${literal(table(model))}::regclass); end $$`);
    await story.write([], `insert into ${clone} (${names}) select ${names} from ${table(model)}`);
  },
  'replace a column'(story, dice, model) {
    const name = column(model, dice.pick(present(model, ['tenant', 'title', 'note'])));
    return story.change(`alter table ${table(model)} drop ${name}, add ${name} text default '${dice.pick(['a', 'b'])}'`);
  },
  // A dump has no column numbers, so until Rowbell has looked, a renamed column counts as dropped.
  async 'rename a column'(story, dice, model) {
    if (story.state.restored) return;
    const name = dice.pick(present(model, ['k1', 'k2', 'tenant', 'gone', 'title', 'n'])), old = column(model, name);
    model.columns[name] = fresh(model, dice.pick(['c', 'Odd "c" ']));
    await alterColumns(story, `rename ${old} to ${column(model, name)}`);
  },
  async 'drop a column'(story, dice, model) {
    const name = dice.pick(present(model, ['gone', 'title'])), { options } = model;
    if (!name) return;
    const sql = `drop ${column(model, name)}`, losesMark = options.softDelete && name === 'gone';
    delete model.columns[name];
    options.softDelete &&= name !== 'gone';
    options.watch &&= present(model, options.watch);
    await alterColumns(story, sql, losesMark);
  },
  async 'drop the key'(story, dice, model) {
    if (model.form.tree || !model.columns.k1) return;
    const sql = ownColumns(model).map(name => `drop ${column(model, name)}`).join(', ');
    for (const name of ownColumns(model)) delete model.columns[name];
    const none = [];
    if (model.options.key === model.ownKey) model.options.key = none;
    Object.assign(model, { ownKey: none, hasPrimaryKey: false });
    await alterColumns(story, sql, model.options.key === none);
  },
  async 'drop the scope'(story, dice, model) {
    if (!model.options.scope || story.state.moved) return;
    const name = model.columns.tenant, sql = column(model, 'tenant');
    delete model.columns.tenant;
    await alterColumns(story, `drop ${sql}`);
    story.state.broken = true;
    story.state.decision = () => {
      model.columns.tenant = name;
      return `alter table ${table(model)} add ${sql} text default 'a'`;
    };
  },
  async 'drop the constraint'(story, dice, model) {
    if (!model.hasPrimaryKey || model.options.key !== model.ownKey || model.form.types || story.state.moved) return;
    const [{ name }] = await story.world.read(`select conname as name from pg_constraint where conrelid = ${literal(table(model))}::regclass and contype = 'p'`);
    model.hasPrimaryKey = false;
    await story.change(`alter table ${table(model)} drop constraint "${name}"`);
    story.state.over = true; // a write could add a duplicate
  },

  'rename the table'(story, dice, model) {
    const old = table(model);
    story.state.moved ||= !model.follow || story.state.restored;
    if (story.state.restored) Object.assign(story.state, { blind: true, broken: true }); // a dump has no OIDs either
    model.table = fresh(model, dice.pick(['t', 'Odd t']));
    return story.change(`alter table ${old} rename to ${pg.escapeIdentifier(model.table)}`);
  },
  async swap(story, dice, model) {
    if (model.form.tree || story.state.moved || story.state.restored) return;
    const arrive = await copy(story), old = fresh(model, 'old');
    const isMoved = !model.hasAttic && dice.chance(0.3);
    const left = isMoved ? table(model).replace('public', 'attic') : `public.${old}`;
    model.hasAttic ||= isMoved; // a second table could have the same name
    await story.change(`alter table ${table(model)} ${isMoved ? 'set schema attic' : `rename to ${old}`}; ${arrive}`);
    if (dice.chance(0.4)) await story.dispatch();
    if (dice.chance(0.5)) await story.change(`drop table ${left}`);
    Object.assign(story.state, { blind: true, broken: true });
  },
  async 'drop and create'(story, dice, model) {
    if (model.form.tree || story.state.moved) return;
    const arrive = await copy(story), isPublished = dice.chance(0.5);
    await story.change(`drop table ${table(model)}; ${arrive}${isPublished ? `; ${publish(model)}` : ''}`);
    if (!isPublished) Object.assign(story.state, { blind: true, broken: true });
  },
  async 'disable triggers'(story, dice, model) {
    await story.change(`alter table ${target(model, dice)} disable trigger user`);
    story.state.blind = true;
  },

  async 'add a partition'(story, dice, model) {
    if (!model.form.tree) return;
    const part = ++model.counter, name = `public.part${part}`, isChild = model.form.tree === 'child';
    model.parts.push(part);
    story.state.blind ||= !model.follow;
    if (dice.chance(0.5)) {
      await story.change(`create table ${name} ${isChild ? `() inherits (${table(model)})` : `partition of ${table(model)} ${bounds(part)}`}`);
      return;
    }
    await story.aside(`create table ${name} (like ${table(model)}); ${insert(model, dice, name, part)}`);
    await story.change(isChild ? `alter table ${name} inherit ${table(model)}` : `alter table ${table(model)} attach partition ${name} ${bounds(part)}`);
  },
  async 'remove a partition'(story, dice, model) {
    if (model.parts.length < 2) return;
    const part = dice.pick(model.parts), name = `public.part${part}`;
    model.parts = model.parts.filter(each => each !== part);
    const leave = model.form.tree === 'child' ? `alter table ${name} no inherit ${table(model)}` : `alter table ${table(model)} detach partition ${name}`;
    await story.change(dice.pick([leave, `drop table ${name}`]));
  },
};

// It is the slowest action by far, so it is drawn less often than the others.
export async function restore(story) {
  if (story.state.changed) return;
  story.log('dump and restore');
  await story.world.dumpAndRestore();
  Object.assign(story.state, { restored: true, changed: true });
}
