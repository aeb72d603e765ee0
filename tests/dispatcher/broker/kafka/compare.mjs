// Compares what the databases committed with what a topic holds.

// committed: {source, id, key, n}, where n counts a key's events from 1. messages: of dev/kafka/client.mjs, with n in their data.
// A message is foreign unless its source and id name a committed event with its key and its n.
export function compare(committed, messages) {
  const events = new Map(committed.map(event => [`${event.source} ${event.id}`, event]));
  const arrived = new Set();
  const newest = new Map(); // for each key, among the first copies
  const counts = { committed: committed.length, arrived: 0, lost: 0, foreign: 0, 'out of order': 0, 'same id': committed.length - events.size, duplicates: 0 };

  for (const { key, value, partition, headers } of messages) {
    const event = events.get(`${headers.source} ${headers.id}`);
    if (!event || event.key !== key || event.n !== JSON.parse(value).data.n) {
      counts.foreign++;
    } else if (arrived.has(event)) {
      counts.duplicates++;
    } else {
      arrived.add(event);
      const now = { n: event.n, version: BigInt(headers.version), partition };
      const before = newest.get(key);
      // Kafka keeps no order between partitions.
      if (!before || (now.n > before.n && now.version > before.version && now.partition === before.partition)) newest.set(key, now);
      else counts['out of order']++;
    }
  }
  return { ...counts, arrived: arrived.size, lost: committed.length - arrived.size };
}

export const isSound = counts => counts.committed > 0 && counts.lost + counts.foreign + counts['out of order'] + counts['same id'] === 0;
