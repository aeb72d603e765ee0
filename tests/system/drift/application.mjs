// The application's side of a story: its table, and the SQL that it writes. `model` says what the application believes.
import pg from 'pg';
import { FORMS, TYPES } from './keys.mjs';

export const literal = value => (value === null ? 'null' : pg.escapeLiteral(String(value)));
export const column = (model, name) => pg.escapeIdentifier(model.columns[name]);
export const table = model => `public.${pg.escapeIdentifier(model.table)}`;
export const fresh = (model, stem) => `${stem}${++model.counter}`;

// With `hasValues`, the table includes those of these columns that it still has.
export const included = model => (model.hasValues ? ['title', 'amount', 'mood', 'k1'].filter(name => model.columns[name]) : []);

export function newModel(dice, version, hasValues) {
  const drawn = FORMS[dice.pick(Object.keys(FORMS))];
  const form = drawn.since > version ? FORMS.primary : drawn;
  const keyColumns = form.key.filter(name => name !== 'n');
  const types = Object.fromEntries(keyColumns.map((name, i) => [name, form.types?.[i] ?? dice.pick(Object.keys(TYPES))]));
  if (form.computed) types.k1 = 'int';
  Object.assign(types, { n: 'int', serial: 'int', tenant: 'text', gone: dice.pick(['boolean', 'date']), title: 'text', note: 'text', amount: 'int',
    mood: 'public.mood' });
  return {
    form,
    types,
    hasValues,
    follow: dice.chance(0.5),
    table: 't',
    columns: Object.fromEntries(Object.keys(types).map(name => [name, name])), // from the first name to the present one
    moods: ['calm', 'wild'],
    parts: [], // partition i holds the rows whose n is from 1000 i to 1000 i + 999
    counter: 0,
    ownKey: form.isRefused ? [] : form.key,
    hasPrimaryKey: Boolean(form.isPrimary),
    options: { name: 't', key: form.isRefused ? [] : form.key, scope: dice.chance(0.7), subscope: false, softDelete: dice.chance(0.5),
      watch: dice.chance(0.3) ? ['title', 'amount'] : null, capture: 'rows' },
    index: dice.pick([{}, {}, { scope: 'a' }, { columns: ['amount', 'mood'] }]),
  };
}

export function createTable(model) {
  const { form, types } = model;
  const columns = Object.entries(types).map(([name, type]) =>
    `${name} ${name === 'k1' && form.computed || type}${/^(k.|n)$/.test(name) ? ' not null' : ''}`);
  const constraints = [form.constraint && `constraint own_key ${form.constraint}`, !form.tree && 'unique (n)'].filter(Boolean);
  return `create type mood as enum ('calm', 'wild');
    create table t (${[...columns, ...constraints].join(', ')}) ${form.tree === 'partition' ? 'partition by range (n)' : ''};
    ${form.index ? `create unique index own_key on t ${form.index}` : ''}
    ${form.constraint?.includes('without overlaps') ? 'create index on t (k1, k2)' : ''}`;
}

export const bounds = part => `for values from (${part * 1000}) to (${part * 1000 + 1000})`;

// A value for a column, as SQL.
export function value(model, dice, name, part = dice.pick(model.parts) ?? 0) {
  if (name === 'n') return part * 1000 + ++model.counter;
  if (name === 'serial') return ++model.counter;
  const choices = { tenant: ['a', 'a', 'a', 'b', 'x/y', '', '*', null], title: ['one', 'two', null], amount: [1, 2, 3], mood: [...model.moods, null],
    gone: model.types.gone === 'date' ? [null, null, '2026-01-02'] : [null, false, true] };
  return literal(dice.pick(choices[name] ?? (/^k.$/.test(name) ? TYPES[model.types[name]] : [null])));
}

export const writable = model => Object.keys(model.columns).filter(name => !(name === 'k1' && model.form.computed));

export function insert(model, dice, target = table(model), part) {
  const names = writable(model);
  const rows = Array.from({ length: dice.pick([1, 2, 4]) }, () => `(${names.map(name => value(model, dice, name, part)).join(', ')})`);
  return `insert into ${target} (${names.map(name => column(model, name)).join(', ')}) values ${rows.join(', ')}` +
    (model.form.isRefused ? '' : ' on conflict do nothing');
}

// The options as rowbell.set_published takes them.
export function optionsJson(model) {
  const { name, key, scope, subscope, softDelete, watch, capture } = model.options;
  const names = list => list.map(each => model.columns[each]);
  return { name, key: names(key), scope: scope ? model.columns.tenant : null, subscope: subscope ? names(['mood']) : [],
    soft_delete: softDelete ? model.columns.gone : null, watch: watch && names(watch), capture };
}

// With `keepsScope`, the call leaves the scope out.
export function publish(model, keepsScope = false) {
  const options = optionsJson(model);
  options.scope ??= '*';
  if (keepsScope) options.scope = options.subscope = null;
  if (model.hasPrimaryKey && model.options.key === model.ownKey) options.key = null;
  if (model.hasValues) {
    options.include = included(model).map(name => model.columns[name]);
    options.net = false; // the oracle expects an event for each statement
    return `select rowbell.publish_table(${literal(table(model))}, ${literal(JSON.stringify(options))})`;
  }
  const argument = given => (Array.isArray(given) ? `array[${given.map(literal).join(', ')}]::name[]` : literal(given));
  const given = Object.entries(options).filter(([, each]) => each !== null).map(([name, each]) => `${name} => ${argument(each)}`);
  return `select rowbell.publish(${literal(table(model))}, ${given.join(', ')})`;
}
