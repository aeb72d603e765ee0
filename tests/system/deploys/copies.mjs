// What a receiver knows, by the rules of docs/delivery/copies.md. `bodies` are its messages, in the order of arrival.

// Returns the values of each row by its key, and whether the copy needs a backfill.
export function copyOf(bodies) {
  const rows = new Map(), newest = kept => bodies.filter(kept).map(({ data }) => data.version).sort().at(-1) ?? '';
  for (const { data } of bodies.filter(body => body.data.key)) {
    if (data.version > (rows.get(data.key)?.version ?? '')) rows.set(data.key, data);
  }
  const filled = newest(({ type }) => type === 'rowbell.backfill.done');
  return {
    rows: Object.fromEntries([...rows].filter(([, data]) => data.new && data.version >= filled).map(([key, data]) => [key, data.new])),
    isStale: newest(({ data }) => data.key === '') > filled,
  };
}

// The same form for rows of the table.
export const valuesOf = (rows, names) => Object.fromEntries(rows.map(row => [row.id, Object.fromEntries(names.map(name => [name, row[name]]))]));
