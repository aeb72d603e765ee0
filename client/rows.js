// rows.js: follows a changing set of rows over one connection (docs/rows.md). The API is described in rows.d.ts.
//
// A filter is part of the URL, so a new subject needs a new connection. It resumes from the old one's position, so the
// other subjects miss nothing. The new subject is covered only from that position, so it begins with a reset.
import { connect, refresher, rowKey } from "./rowbell.js";

const RECONNECT_MS = 500; // the minimum time between two changes of the filter
const SUBJECTS_MAX = 64; // the gateway's limit
const QUERY_BYTES_MAX = 2048; // half of the gateway's limit; a ticket may need the rest

const tableOf = (subject) => subject.split("/")[0];

// Too many subjects are requested as their tables, and filtered here.
function filterFor(subjects) {
  const query = String(new URLSearchParams(subjects.map((subject) => ["subject", subject])));
  const fits = subjects.length <= SUBJECTS_MAX && query.length <= QUERY_BYTES_MAX;
  return fits ? { subjects } : { tables: [...new Set(subjects.map(tableOf))] };
}

// The gateway would refuse the whole connection because of one invalid subject.
function checkSubject(subject) {
  const key = /^[^/*\s]{1,190}\/(.{1,1024})$/.exec(subject)?.[1];
  if (!key || key !== rowKey(...key.split("/").map(decodeURIComponent))) {
    throw new TypeError(`rowbell: ${JSON.stringify(subject)} is not table/key; make the key with rowKey()`);
  }
}

export function connectRows(url, options = {}, host = globalThis.location && globalThis) {
  if (!host?.EventSource) return { watch: () => () => {}, close() {} };
  if (typeof url !== "function") url = new URL(url, host.document?.baseURI ?? host.location?.href).href;

  const { coalesceMs = 250, spreadMs = 5000 } = options;
  const { setTimeout, clearTimeout, Math } = host;
  const watchers = new Set();
  let covered = new Set(); // the subjects of the connection
  let connection, updateTimer;

  // Each listener runs from its own timer, so an exception in one affects no other. A shorter delay replaces a longer one.
  const notify = (watcher, reason, delayMs) => {
    if (delayMs >= watcher.delayMs) return;
    clearTimeout(watcher.timer);
    watcher.delayMs = delayMs;
    watcher.timer = setTimeout(() => {
      watcher.delayMs = Infinity;
      watcher.refresh(reason);
    }, delayMs);
  };

  const startWatchers = () => {
    for (const watcher of watchers) {
      if (watcher.started || !covered.has(watcher.subject)) continue;
      watcher.started = true;
      notify(watcher, "subject_added", 0);
    }
  };

  const onChange = ({ table, key }) => {
    for (const watcher of watchers) {
      const matches = tableOf(watcher.subject) === table && (!key || watcher.subject === `${table}/${key}`);
      if (matches && watcher.started) notify(watcher, "changed", coalesceMs);
    }
  };

  const onReset = (reason) => {
    const delayMs = Math.random() * spreadMs;
    for (const watcher of watchers) if (watcher.started) notify(watcher, reason, delayMs);
  };

  const reconnect = (subjects) => {
    const lastEventId = connection?.lastEventId;
    connection?.close();
    connection = undefined;
    covered = new Set(subjects);
    if (!subjects.length) return; // an empty filter would select everything
    const own = { ...filterFor(subjects), lastEventId, share: false, onReady: startWatchers, onChange, onReset };
    connection = connect(typeof url === "function" ? () => url(subjects) : url, { ...options, ...own }, host);
    updateTimer = setTimeout(update, RECONNECT_MS);
  };

  // A removed subject stays in the filter until another one is added.
  const update = () => {
    updateTimer = undefined;
    const subjects = [...new Set([...watchers].map((watcher) => watcher.subject))];
    if (!subjects.length || subjects.some((subject) => !covered.has(subject))) reconnect(subjects);
    else if (connection.lastEventId) startWatchers();
  };

  const remove = (watcher) => {
    clearTimeout(watcher.timer);
    if (watchers.delete(watcher)) updateTimer ??= setTimeout(update);
  };

  return {
    watch(subject, refetch) {
      checkSubject(subject);
      const refresh = refresher((reason) => watchers.has(watcher) && refetch(reason), host);
      const watcher = { subject, refresh, started: false, delayMs: Infinity };
      watchers.add(watcher);
      updateTimer ??= setTimeout(update);
      return () => remove(watcher);
    },
    close() {
      watchers.forEach(remove);
      clearTimeout(updateTimer);
      update();
    },
  };
}
