// What subscribers should get, computed from the rows of the table and from docs/events/capture.md. It uses no function of Rowbell.
// A row is an object of texts, whose fields are the names that the columns had at first.

const encode = text => encodeURIComponent(text).replace(/[!'()*]/g, sign => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);
const isLong = key => key.length > 1024;
const fitsUrl = key => !isLong(key) && !key.split('/').some(part => part === '.' || part === '..');

// These types are written as by a cast to text, and all others as by their output function.
const CASTS = {
  'boolean': text => (text === 't' ? 'true' : 'false'),
  'char(4)': text => text.trimEnd(),
  'inet': text => (text.includes('/') ? text : `${text}/${text.includes(':') ? 128 : 32}`),
};

const keyOf = (model, row) => model.options.key.map(column => encode(CASTS[model.types[column]]?.(row[column]) ?? row[column])).join('/');
const isAlive = (model, row) => !model.options.softDelete || [null, 'f'].includes(row.gone);
const tenantOf = (model, row) => (model.options.scope && row.tenant && row.tenant !== '*' ? row.tenant : null);

function scopeOf(model, row) {
  if (model.options.subscope) return `${tenantOf(model, row) ?? ''}\x1f${row.mood ?? ''}`;
  return model.options.scope && !model.columns.tenant ? '\x1f' : tenantOf(model, row);
}

export const eventText = (name, op, scope, key) => JSON.stringify([`${name}.${op}`, scope, key]);
export const wholeTable = (model, op) => eventText(model.options.name, op, model.options.scope ? '*' : null, null);

// The events of one statement, sorted. `ops` are the kinds of triggers that it fires.
export function expectedEvents(model, ops, before, after) {
  const { name, key, watch, capture } = model.options;
  if (ops.includes('truncate')) return [wholeTable(model, 'delete')];
  if (capture === 'collection') return ops.map(op => wholeTable(model, op)).sort();

  const events = new Set();
  const add = (op, row) => events.add(eventText(name, op, scopeOf(model, row), key.length > 0 && fitsUrl(keyOf(model, row)) ? keyOf(model, row) : null));
  const differ = (old, row) => (watch ?? Object.keys(row)).some(column => old[column] !== row[column]);
  const moved = (old, row) => scopeOf(model, old) !== scopeOf(model, row);
  if (key.length === 0 && ops[0] === 'update') {
    for (const row of after) {
      const old = before.find(other => other.serial === row.serial);
      if (differ(old, row) || moved(old, row) || isAlive(model, old) !== isAlive(model, row)) [old, row].forEach(side => add('update', side));
    }
    return [...events].sort();
  }
  const [was, is] = [before, after].map(rows =>
    new Map(rows.filter(row => isAlive(model, row)).map(row => [key.length > 0 ? keyOf(model, row) : row.serial, row])));
  for (const [address, old] of was) {
    if (!is.has(address) || moved(old, is.get(address))) add('delete', old);
  }
  for (const [address, row] of is) {
    if (!was.has(address) || moved(was.get(address), row)) add('create', row);
    else if (differ(was.get(address), row)) add('update', row);
  }
  return [...events].sort();
}

// JSON has its own spelling of most key types, so of k1 only whether it is null is compared. A jsonb key can be.
export function valuesText(op, key, columns, old, row) {
  const side = values => values?.map((value, i) => (columns[i] === 'k1' ? String(value) !== 'null' : value === null ? null : String(value))) ?? null;
  return JSON.stringify([op, key, side(old), side(row)]);
}

// The values that these row events must have. `columns` are the included ones.
export function expectedValues(model, columns, events, before, after) {
  const side = (rows, key) => {
    const row = rows.find(each => keyOf(model, each) === key);
    return columns.map(column => row[column]);
  };
  return events.map(({ op, key }) => valuesText(op, key, columns, op === 'create' ? null : side(before, key), op === 'delete' ? null : side(after, key)));
}

// The columns in which a page that shows the old rows is out of date. A column that came or went changes the application, not its rows.
export const staleColumns = (before, after) => (before.length !== after.length ? ['serial'] :
  before.flatMap((old, i) => Object.keys(old).filter(column => column in after[i] && old[column] !== after[i][column])));

// True if an UPDATE of a column makes no event. Values and documents have checks of their own.
export function isPrivate(model, column) {
  const { watch, capture, key, scope, subscope, softDelete } = model.options;
  const used = [...watch ?? [], ...key, scope && 'tenant', subscope && 'mood', softDelete && 'gone', 'serial'];
  return Boolean(watch) && capture === 'rows' && !used.includes(column);
}

// Only the presence of two kinds of fields is compared: JSON has its own spelling of most key types, and updates of unwatched columns are ignored.
export function documentText(model, key, scope, fields) {
  const isExact = column => !/^k.$/.test(column) && (model.options.watch?.includes(column) ?? true);
  const exact = Object.keys(model.columns).filter(isExact).map(column => model.columns[column]);
  const spelt = value => (typeof value === 'boolean' ? String(value)[0] : value === null ? null : String(value));
  return JSON.stringify([key, scope, Object.keys(fields).sort().map(name => [name, exact.includes(name) ? spelt(fields[name]) : ''])]);
}

export function expectedDocuments(model, rows) {
  // An index without `columns` never takes up one that was added later.
  const { scope, columns = Object.keys(model.columns).filter(name => !name.startsWith('extra')) } = model.index;
  return rows.filter(row => isAlive(model, row) && !isLong(keyOf(model, row)) && (!scope || tenantOf(model, row) === scope))
    .map(row => documentText(model, keyOf(model, row), tenantOf(model, row), Object.fromEntries(columns.map(c => [model.columns[c], row[c]]))))
    .sort();
}
