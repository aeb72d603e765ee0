// rows.js: follows a changing set of rows over one connection (docs/browsers/rows.md). The API is described in rows.d.ts.
//
// A new subject is covered only from the position at which the connection has added it, so it begins with a reset.
import { connect, isSubject, refresher } from "./rowbell.js";

const tableOf = (subject) => subject.split("/")[0];

export function connectRows(url, options = {}, host = globalThis.location && globalThis) {
  if (!host?.EventSource) return { watch: () => () => {}, close() {} };
  if (typeof url !== "function") url = new URL(url, host.document?.baseURI ?? host.location?.href).href;

  const { coalesceMs = 250, spreadMs = 5000 } = options;
  const { setTimeout, clearTimeout, Math } = host;
  const watchers = new Set();
  let connection, setFilter, isCovered, updateTimer;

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
      if (watcher.started || !connection) continue;
      watcher.started = isCovered("subject=" + watcher.subject);
      // Without a stream, the row is fetched once meanwhile, so that the page is not empty.
      if (!watcher.started && (watcher.isFetched || connection.isLive)) continue;
      watcher.isFetched = true;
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

  const onLive = (isLive) => {
    startWatchers();
    options.onLive?.(isLive);
  };

  const disconnect = () => {
    const { behindSeconds, isLive = true } = connection ?? {};
    connection?.close();
    connection = undefined;
    if (behindSeconds) options.onBehind?.(0);
    if (!isLive) options.onLive?.(true);
  };

  const update = () => {
    updateTimer = undefined;
    const subjects = [...new Set([...watchers].map((watcher) => watcher.subject))];
    if (!subjects.length) return disconnect(); // an empty filter would select everything
    const own = { tables: [], subjects, share: options.share ?? false, onPosition: startWatchers, onChange, onReset, onLive };
    if (connection) setFilter(subjects.map((subject) => "subject=" + subject));
    else connection = connect(url, { ...options, ...own }, host, (filter) => ([setFilter, isCovered] = filter));
    startWatchers();
  };

  const remove = (watcher) => {
    clearTimeout(watcher.timer);
    if (watchers.delete(watcher)) updateTimer ??= setTimeout(update);
  };

  return {
    watch(subject, refetch) {
      if (!isSubject(subject)) {
        throw new TypeError(`rowbell: ${JSON.stringify(subject)} is not table/key; make the key with rowKey()`);
      }
      const refresh = refresher((reason) => watchers.has(watcher) && refetch(reason), host);
      const watcher = { subject, refresh, started: false, isFetched: false, delayMs: Infinity };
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
