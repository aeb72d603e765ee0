// rowbell.js: follows a Rowbell stream (GET /events, docs/browsers/stream.md) and says which queries to fetch again.
//
//  EventSource --> the tab that leads --> BroadcastChannel --> the tabs that follow
//
// Each tab has one role, and only become() changes it:
//
//           loaded,            its filter                it gets the lock, or takes it
//           shown again        is listed                 from a silent or refused leader
//   ASLEEP ----------> JOINING ---------> FOLLOWING ------------------------------------> LEADING
//     ^                                       ^        refused, or the lock was taken        |
//     |                                       +----------------------------------------------+
//     +-- left, cached or frozen, from any role           close() leads from any role to CLOSED
//
// A tab that is asleep holds no connection, lock or channel. A tab that does not share goes from JOINING to LEADING.
//
// The leader holds a Web Lock and the connection. Each of its messages has the whole state of the stream, and the
// position before it. Every tab, the leader too, learns of the stream only in receive(). A tab that is not at the earlier
// position has missed an event and resets. The next leader goes on from the last message.
//
// The connection's filter is the union of what the tabs want. Each tab holds a second lock whose name lists that, so any
// leader finds them with locks.query(). Each message says what its position covers. A tab ignores the messages that do
// not cover it, and drops the changes that only other tabs want.
//
// A new page may have new rights. So the leader reconnects for it, and the page accepts neither a position nor a refusal
// from an attempt that began before it.
//
// EventSource gives up after an error status, never detects a half-open connection, and resumes by a header that proxies
// drop. So this module closes it at its first error, and opens another one with the position in the URL.

const ASLEEP = 0, JOINING = 1, FOLLOWING = 2, LEADING = 3, CLOSED = 4;

const FLOOR_MS = 500; // the minimum delay between two attempts
const BACKOFF_MS = 1000; // doubles with each attempt
const BACKOFF_MAX_MS = 30000;
const OUTAGE_BACKOFF_MAX_MS = 4000; // two attempts within 10 s, so that a page finds the one of two gateways that is back
const NOT_LIVE_MS = 6000; // longer than the usual pause when a credential is renewed
const NOT_HEARD_MS = 10000; // that pause, after the 4 s between a gateway's pings
const ANSWER_MS = 3000; // a leader that does not answer in this time has stopped
const LOADS_APART_MS = 200;
const KEYS_MAX = 100; // more changed rows than this invalidate the whole table
const FILTER_MAX = 64; // the gateway's limit for tables and subjects
const FILTER_BYTES_MAX = 2048; // proxies refuse long URLs, and a ticket needs room too
const EVERYTHING = "*"; // an entry of a filter; the others are "table=posts" and "subject=posts/p1"

const REFUSALS = {
  ticket: "the URL function failed",
  unauthenticated: "the gateway answered 401 (unauthenticated)",
  forbidden: "the gateway answered 403 (forbidden)",
  cors: "CORS blocked the gateway; check its --cors-origin",
};
const COOKIE_HINT = "; cookies for another origin or port need withCredentials: true";

// A row's key as the stream writes it: each part percent-encoded (RFC 3986), joined by "/".
export const rowKey = (...parts) =>
  parts
    .map((part) =>
      encodeURIComponent(part).replace(/[!'()*]/g, (c) => "%" + c.charCodeAt(0).toString(16).toUpperCase()),
    )
    .join("/");

/** @param {string} subject */
export function isSubject(subject) {
  const [, table, key] = /^([^/*\s\0]+)\/(.{1,1024})$/.exec(subject) ?? [];
  try {
    return new Blob([table]).size <= 190 && key === rowKey(...key.split("/").map(decodeURIComponent));
  } catch {
    return false; // no key, or an invalid escape
  }
}

/** @param {readonly string[]} tables @param {readonly string[]} subjects */
const entriesOf = (tables, subjects) => [...tables.map((t) => "table=" + t), ...subjects.map((s) => "subject=" + s)];

/** @param {Iterable<string>} entries @returns {string[][]} the names and values of query parameters */
const parametersOf = (entries) => [...entries].map((entry) => entry.split(/=(.*)/s, 2));

/** @param {string} entry */
const tableEntryOf = (entry) => entry.replace(/^subject=([^/]*).*/, "table=$1");

/** @param {Set<string>} filter @param {string} entry */
const covers = (filter, entry) => filter.has(EVERYTHING) || filter.has(entry) || filter.has(tableEntryOf(entry));

/**
 * Returns the parameters of a request that covers a filter. Too many rows become their tables, and too many tables
 * become no filter.
 * @param {Set<string>} filter
 */
function parametersCovering(filter) {
  if (filter.has(EVERYTHING)) return [];
  const fits = (pairs) => pairs.length <= FILTER_MAX && String(new URLSearchParams(pairs)).length <= FILTER_BYTES_MAX;
  return [filter, new Set([...filter].map(tableEntryOf))].map(parametersOf).find(fits) ?? [];
}

/**
 * Decides with whom a connection is shared. Tabs of one `group` share it. If `merges` is true, their filters may differ.
 * @param {import("./rowbell.js").StreamUrl} url
 * @param {import("./rowbell.js").Options} options
 * @param {boolean} isRows
 * @returns {{url: import("./rowbell.js").StreamUrl, group: unknown[], merges: boolean, wanted: string[]}}
 */
function sharingOf(url, { tables = [], subjects = [], share }, isRows) {
  const wanted = entriesOf(tables, subjects);
  const fixed = { url, group: [share ?? url, wanted], merges: false, wanted };
  // A ticket may name rows. Only the URL function of connectRows() is told the rows of other tabs.
  if (typeof url === "function") return isRows ? { ...fixed, group: [share, "rows"], merges: true } : fixed;

  const bare = new URL(url);
  tables = [...bare.searchParams.getAll("table"), ...tables];
  subjects = [...bare.searchParams.getAll("subject"), ...subjects];
  for (const name of ["table", "subject"]) if (bare.searchParams.has(name)) bare.searchParams.delete(name);
  // The gateway refuses a whole request for one invalid entry. And under one `share`, each tab may have its own ticket.
  if (!isRows && (tables.includes("") || !subjects.every(isSubject) || (share && bare.search))) return fixed;
  const entries = entriesOf(tables, subjects);
  return { url: bare.href, group: [share, bare.href], merges: true, wanted: entries.length ? entries : [EVERYTHING] };
}

/** @param {typeof globalThis} host @param {number} tries */
const backoffMs = (host, tries, mostMs = BACKOFF_MAX_MS) =>
  FLOOR_MS + host.Math.random() * Math.min(mostMs, BACKOFF_MS * 2 ** tries);

/**
 * Returns what is left of `ms` since the time `began`. If the clock was set back, nothing is.
 * @param {typeof globalThis} host @param {number} began @param {number} ms
 */
function leftOf(host, began, ms) {
  const age = host.Date.now() - began;
  return age < 0 ? 0 : Math.max(ms - age, 0);
}

/**
 * Runs one load at a time, and one more after it if a call came meanwhile. Parallel loads could answer out of order,
 * and if each call cancelled the load before it, a busy table would let none finish. Loads begin 200 ms apart, so that a
 * quick API is not asked for each commit.
 * @template {unknown[]} Args
 * @param {(...args: Args) => unknown} load
 * @returns {(...args: Args) => void}
 */
export function refresher(load, host = globalThis) {
  let wanted; // the arguments of the latest call that no load has begun for
  let loading = false;
  let failures = 0;
  let loadedAt = -Infinity; // when the last load began
  let timer;

  const refresh = async (...args) => {
    wanted = args;
    if (loading) return;
    host.clearTimeout(timer);
    const waitMs = leftOf(host, loadedAt, LOADS_APART_MS);
    if (waitMs) return (timer = host.setTimeout(() => refresh(...args), waitMs));
    loadedAt = host.Date.now();
    wanted = undefined;
    loading = true;
    try {
      await load(...args);
      failures = 0;
    } catch (error) {
      timer = host.setTimeout(() => refresh(...args), backoffMs(host, failures++));
      (host.reportError ?? console.error)(error);
    }
    loading = false;
    if (wanted) refresh(...wanted);
  };
  return (...args) => void refresh(...args);
}

// The options are described in rowbell.d.ts. `host` has the browser's globals; tests pass their own. `isRows` is for
// rows.js, whose subjects change.
export function connect(url, options = {}, host = globalThis.location && globalThis, isRows = false) {
  // On a server, do nothing. The state is the browser's first state, so that hydration matches.
  if (!host?.EventSource) {
    return { ready: Promise.resolve(), state: "connecting", lastEventId: "", behindSeconds: 0, isLive: true, close() {} };
  }

  // The base is fixed now, because a router may change the page's URL before a reconnect.
  const base = host.document?.baseURI ?? host.location?.href;
  if (typeof url !== "function") url = new URL(url, base).href; // an invalid URL throws before anything has started

  const {
    withCredentials = false,
    share = typeof url === "string" && url,
    coalesceMs = 250,
    spreadMs = 5000,
    silenceMs = 20000,
  } = options;
  const { setTimeout, clearTimeout, Date, Math } = host;
  const locks = host.navigator?.locks;
  const { url: stream, group, merges, wanted: firstWanted } = sharingOf(url, options, isRows);
  const name = "rowbell 3 " + JSON.stringify([withCredentials, ...group]); // 3 is the version of the messages
  const isShared = share && locks && host.BroadcastChannel;

  // This tab.
  let role = ASLEEP;
  let since = 0; // when it began to need a new attempt; 0 once it has heard how that went
  let wanted = firstWanted; // its filter
  let listed = wanted; // what `wanted` will be when its lock is held
  let id = options.lastEventId ?? ""; // the last position, "" before the first
  let covered = new Set(wanted); // it has had all changes up to `id` that match this filter
  let rights; // with which it got them: the data of the ping that follows a replay
  let coveredBefore; // what `covered` was when the last attempt began
  let state = "connecting";
  let refusal; // in the state "unauthorized": a key of REFUSALS
  let behindSeconds = 0;
  let reportedSeconds = 0; // the last argument of onBehind
  let isLive = true;
  let watchTimer, flushTimer, resetTimer, liveTimer;

  // The other tabs. `latest` is the leader's last message. In it, `term` is when that leader began, and `triedAt` is
  // when its last attempt began that has had an answer.
  let latest = { id, covered, state, behindSeconds, term: 0 };
  let channel;
  let heardAt = 0;
  let asked = false; // an answer of the leader is due
  let candidacy; // the AbortController of our request for the lock
  let release; // gives the lock back
  let leave; // gives back the lock that lists `wanted`

  // The connection, while this tab leads.
  let address = stream; // a URL is that of the newest tab, whose ticket is the newest
  let filter = covered; // of the last attempt
  let requested = []; // what tabs have asked for since that attempt began
  let neededAt = 0; // the greatest `since` that tabs have told
  let attemptedAt = 0;
  let attempt = 0; // results of earlier attempts are ignored
  let tries = 0;
  let uncovered = false; // a connection ended before its position was known, so events may be missing
  let source, retryTimer, widenTimer;
  let probe; // the AbortController of the request that diagnoses a failed connection

  let becomeReady, failReady;
  const ready = new Promise((...settle) => ([becomeReady, failReady] = settle));
  ready.catch(() => {}); // the application does not have to await it

  // ---- calls to the application ----

  const pending = new Map(); // table -> the keys that changed

  const flush = () => {
    const { keysByTable = {} } = options;
    const found = new Map(); // keyed by JSON text, to remove duplicates
    const changed = [...pending];
    pending.clear(); // first, or an exception in keysByTable would prevent all later flushes
    for (const [table, keys] of changed) {
      const queries = Object.hasOwn(keysByTable, table) ? keysByTable[table] : [];
      // "" is the whole collection, which covers each row.
      for (const key of keys.has("") || keys.size > KEYS_MAX ? [""] : keys) {
        for (const query of typeof queries === "function" ? queries(key) : queries) {
          found.set(JSON.stringify(query), query);
        }
      }
    }
    if (found.size) options.invalidate?.([...found.values()]);
  };

  // A change without a key concerns each row of its table.
  const wants = ({ table, key }) =>
    [EVERYTHING, `table=${table}`, `subject=${table}/${key}`].some((entry) => wanted.includes(entry)) ||
    (!key && wanted.map(tableEntryOf).includes(`table=${table}`));

  const setLive = (now = false) => {
    if (now !== isLive) options.onLive?.((isLive = now));
  };

  // A short pause is no reason to warn a user. A stream that is open but silent is one.
  const judgeLive = () => {
    if (role === CLOSED || host.document?.prerendering) return; // a prerendered page cannot lead or follow yet
    if (state === "connecting") return (liveTimer ??= setTimeout(setLive, NOT_LIVE_MS));
    clearTimeout(liveTimer);
    liveTimer = setTimeout(setLive, NOT_HEARD_MS);
    setLive(state === "open" && !behindSeconds);
  };

  // The application's callbacks run last, so an exception in one loses no event.
  const handle = (type, data) => {
    if (role === CLOSED) return;
    const isChange = type === "change" && (!merges || wants(data));
    if (isChange) {
      if (!pending.size) flushTimer = setTimeout(flush, coalesceMs);
      pending.set(data.table, (pending.get(data.table) ?? new Set()).add(data.key));
    } else if (type === "reset") {
      // A gateway's reset often reaches all clients at once, so their refetches are spread out.
      resetTimer ??= setTimeout(() => {
        resetTimer = undefined;
        options.invalidateAll?.(data.reason);
      }, data.reason === "tab_missed" ? 0 : Math.random() * spreadMs);
    }
    if (id && becomeReady) {
      becomeReady();
      becomeReady = undefined;
      options.onReady?.();
    }
    if (isChange) options.onChange?.(data, id);
    if (type === "reset") options.onReset?.(data.reason, id);
    if (behindSeconds !== reportedSeconds && role !== CLOSED) {
      reportedSeconds = behindSeconds;
      options.onBehind?.(behindSeconds);
    }
    options.onPosition?.(id);
  };

  const setState = (message, cause) => {
    const before = state;
    const reason = message.refusal !== refusal && message.refusal;
    ({ state, refusal } = message);
    const error = reason && Object.assign(new Error("rowbell: " + REFUSALS[reason] + message.hint, { cause }), { reason });
    if (error) failReady(error);
    if (state !== before) options.onState?.(state);
    if (error) options.onError?.(error);
    judgeLive();
  };

  // A ticket grants other rows whenever a page follows others. That matters only for a row that was followed before.
  const showsMore = ({ access, rows }) =>
    access !== rights.access ||
    rows?.some((row) => !rights.rows?.includes(row) && covers(coveredBefore, "subject=" + row.split(" ")[0]));

  const receive = (message, cause) => {
    if (message.triedAt !== latest.triedAt) coveredBefore = covered;
    latest = message.id ? message : { ...message, id, covered };
    const isEarly = message.triedAt < since && (message.refusal || !id);
    const lacking = wanted.filter((entry) => !covers(message.covered, entry));
    // The leader may not have heard the first time.
    if ((isEarly || lacking.length) && message.type === "ping" && role !== LEADING) ask();
    if (isEarly) return;
    if (message.refusal) {
      if (since && role !== LEADING) return campaign(true); // this tab's own credential may be valid
      since = 0;
    }
    // The position must hold for all that it held for. A row that rows.js has just added can wait.
    if (lacking.some((entry) => covers(covered, entry))) return message.state === "open" || setState(message, cause);
    const type = id || !message.before ? message.type : "state"; // the replay for other tabs does not concern a new one
    let missed;
    if (message.id) {
      if (id && message.before !== id) missed = "tab_missed";
      // The position may have passed changes that only the new rights show.
      else if (rights && message.rights && showsMore(message.rights)) missed = "access_changed";
      ({ id, covered } = message);
      rights = message.rights ?? rights;
    }
    since = 0;
    behindSeconds = message.behindSeconds;
    try {
      if (missed && type !== "reset") handle("reset", { reason: missed });
      setState(message, cause);
    } finally {
      handle(type, message.data);
    }
  };

  // Tells all tabs how the stream's state has changed, and which event has changed it.
  const publish = (changes, type, data, cause) => {
    if (role !== LEADING) return; // a callback has closed the connection
    const message = { ...latest, ...changes, before: latest.id, type, data };
    channel?.postMessage(message);
    receive(message, cause);
  };

  // ---- the connection ----

  const heard = () => {
    heardAt = Date.now();
    asked = false;
  };

  const disconnect = () => {
    attempt++;
    probe?.abort();
    clearTimeout(widenTimer);
    retryTimer = void clearTimeout(retryTimer);
    source?.close();
    source = undefined;
  };

  const interrupted = () => ({ state: latest.refusal ? "unauthorized" : "connecting" });

  const refused = (reason, hint, cause) =>
    publish({ state: "unauthorized", refusal: reason, hint, triedAt: attemptedAt }, "state", undefined, cause);

  // After a refusal, the next tab tries, because its credential may be valid.
  const retry = () => (latest.refusal && channel ? become(FOLLOWING) : open());

  const reopen = (delayMs) => {
    const isDenied = ["unauthenticated", "forbidden"].includes(latest.refusal);
    disconnect();
    uncovered ||= !latest.id;
    retryTimer = setTimeout(retry, delayMs ?? backoffMs(host, tries++, isDenied ? BACKOFF_MAX_MS : OUTAGE_BACKOFF_MAX_MS));
    publish(interrupted());
  };

  // EventSource hides the status, so a HEAD request asks for it. Outages are not reported.
  const diagnose = async (target) => {
    const { signal } = (probe = new AbortController());
    const credentials = withCredentials ? "include" : "same-origin";
    const head = (mode) => host.fetch?.(target.href, { method: "HEAD", mode, credentials, signal }).catch(() => {});
    const response = await head("cors");
    let reason = { 401: "unauthenticated", 403: "forbidden" }[response?.status];
    const isForeign = target.origin !== host.location?.origin;
    // If the stream has worked before, a response without CORS headers is more likely a proxy's error page.
    if (!response && !latest.id && isForeign && (await head("no-cors"))) reason = "cors";
    const hint = reason === "unauthenticated" && isForeign && !withCredentials && !target.searchParams.has("ticket") ? COOKIE_HINT : "";
    if (reason && !signal.aborted) refused(reason, hint);
  };

  // A filter that has grown may match more since the position than a gateway replays. That reset would hit tabs that have
  // missed nothing. So the leader then makes a detour: it catches up with the former filter, and widens it from there.
  const listen = (url, mayDetour, isDetour) => {
    const target = new URL(url, base);
    for (const pair of merges ? parametersCovering(filter) : parametersOf(wanted)) target.searchParams.append(...pair);
    for (const flag of ["ping", "control"]) target.searchParams.set(flag, "1");
    if (latest.id) target.searchParams.set("last_event_id", latest.id);
    const mine = (source = new host.EventSource(target.href, { withCredentials }));
    let retryMs; // set once the gateway has said that it ends this connection

    mine.onerror = () => {
      if (mine !== source) return;
      const isRejected = mine.readyState === 2; // EventSource.CLOSED
      heard();
      reopen(retryMs);
      if (isRejected && role === LEADING) diagnose(target);
    };
    // Only an event shows that the stream works. A proxy without a gateway answers 200 too.
    const onEvent = ({ type, data: text, lastEventId }) => {
      if (mine !== source) return;
      heard();
      const data = JSON.parse(text);
      if (data.retry_ms >= 0) return (retryMs = Math.max(data.retry_ms, FLOOR_MS));
      if (mayDetour && data.reason === "replay_limit") return dial(latest.covered, false, true);
      mayDetour = false;
      const changes = { id: lastEventId || latest.id, covered: filter, triedAt: attemptedAt };
      if (!retryMs) Object.assign(changes, { state: "open", refusal: undefined });
      if (type === "ping") changes.behindSeconds = data.behind_seconds ?? 0;
      if (data.access) changes.rights = data;
      tries = 0;
      const missed = uncovered && changes.id && type !== "reset";
      uncovered &&= !changes.id;
      if (missed) publish(changes, "reset", { reason: "position_unknown" });
      publish(changes, type, data);
      if (isDetour && type !== "change" && mine === source) open(false);
    };
    for (const type of ["ping", "change", "reset"]) mine.addEventListener(type, onEvent);
  };

  const dial = (entries, ...detour) => {
    disconnect();
    attemptedAt = Math.max(Date.now(), neededAt);
    filter = entries;
    if (typeof address === "string") return listen(address, ...detour);
    const mine = attempt;
    Promise.resolve()
      .then(() => (isRows ? address(parametersOf(filter).map(([, subject]) => subject)) : address()))
      .then((url) => mine === attempt && listen(url, ...detour))
      .catch((cause) => {
        if (mine !== attempt) return;
        reopen();
        refused("ticket", "", cause);
      });
  };

  const open = async (mayDetour = true) => {
    disconnect();
    heard();
    attemptedAt = Date.now(); // no other attempt begins while the locks are read
    requested = [];
    const mine = attempt;
    const others = channel && merges ? await wantedByTabs() : [];
    if (mine !== attempt) return;
    const entries = new Set([...wanted, ...others, ...requested]);
    const kept = new Set([...entries].filter((entry) => covers(latest.covered, entry)));
    dial(entries, mayDetour && latest.id && kept.size && kept.size < entries.size);
    // No tab may count on an entry that is being dropped. A new entry counts from the first event on.
    if ([...latest.covered].some((entry) => !kept.has(entry))) publish({ covered: kept });
  };

  // ---- the other tabs ----

  const wantedByTabs = async () => {
    const { held = [] } = await locks.query().catch(() => ({}));
    return held.flatMap((lock) => (lock.name.startsWith(name + "[") ? JSON.parse(lock.name.slice(name.length)) : []));
  };

  // Reconnects if a tab is new or wants more. What a tab no longer wants stays in the filter until then.
  const widen = () => {
    clearTimeout(widenTimer);
    if (neededAt <= attemptedAt && requested.every((entry) => covers(filter, entry))) return;
    const waitMs = leftOf(host, attemptedAt, FLOOR_MS);
    if (waitMs) widenTimer = setTimeout(widen, waitMs);
    else open();
  };

  const answer = (question) => {
    requested = [...new Set([...requested, ...question.wanted])];
    if (question.since > neededAt) {
      neededAt = question.since;
      address = question.url || address;
    }
    publish();
    if (role === LEADING) widen();
  };

  // A tab without a position waits longer, because the others would miss events if it took over.
  const expectAnswer = () => {
    if (asked) return;
    asked = true;
    clearTimeout(watchTimer);
    watchTimer = setTimeout(watch, id ? ANSWER_MS : 2 * ANSWER_MS);
  };

  const ask = () => {
    const question = { type: "ask", wanted, since, url: !id && typeof stream === "string" && stream };
    if (role === LEADING) answer(question);
    if (role !== FOLLOWING) return;
    channel.postMessage(question);
    expectAnswer();
  };

  const hear = ({ data: message }) => {
    if (message.type === "ask") return role === LEADING ? answer(message) : role === FOLLOWING && expectAnswer();
    // A lower term is from a leader that was replaced and does not know it yet.
    if (role !== FOLLOWING || message.term < latest.term) return;
    heard();
    receive(message);
  };

  const campaign = (steal) => {
    candidacy?.abort();
    const mine = (candidacy = new AbortController());
    locks
      .request(name, steal ? { steal } : { signal: mine.signal }, () => {
        if (mine !== candidacy) return;
        const released = new Promise((resolve) => (release = resolve));
        queueMicrotask(() => mine === candidacy && become(LEADING)); // an application's exception must not free the lock
        return released;
      })
      // Another tab has taken the lock, or locks are forbidden here.
      .catch((error) => mine === candidacy && become(error.name === "AbortError" ? FOLLOWING : LEADING));
  };

  // Entries count only when their lock is held, and the former lock goes only then. So no leader overlooks one.
  const list = (entries) => {
    listed = entries;
    wanted = wanted.filter((entry) => entries.includes(entry));
    if (role === ASLEEP || role === CLOSED) return;
    const leaveFormer = leave;
    const left = new Promise((resolve) => (leave = resolve));
    const mine = leave;
    const onListed = () => {
      leaveFormer?.();
      if (mine !== leave) return left;
      wanted = entries;
      if (role === JOINING) become(channel ? FOLLOWING : LEADING);
      else ask();
      return left;
    };
    if (channel && merges) locks.request(name + JSON.stringify(entries), { mode: "shared" }, onListed).catch(onListed);
    else onListed();
  };

  // Replaces a connection or a leader that is silent.
  const watch = () => {
    const waitMs = leftOf(host, heardAt, silenceMs);
    clearTimeout(watchTimer);
    watchTimer = setTimeout(watch, waitMs || silenceMs);
    if (asked) {
      heard();
      campaign(true);
    } else if (!waitMs && role === FOLLOWING) {
      ask();
    } else if (!waitMs && !retryTimer) {
      heard();
      reopen();
    }
  };

  const become = (next) => {
    role = next;
    disconnect();
    heard();
    clearTimeout(watchTimer);
    if (role !== LEADING) {
      candidacy = void candidacy?.abort();
      release?.();
    }
    if (role === JOINING) {
      since = Date.now();
      if (isShared) (channel = new host.BroadcastChannel(name)).onmessage = hear;
      judgeLive();
      list(listed);
    } else if (role === FOLLOWING) {
      campaign();
      ask();
    } else if (role === LEADING) {
      address = stream;
      neededAt = since;
      latest = { ...latest, ...interrupted(), term: Math.max(Date.now(), latest.term + 1), triedAt: 0 };
      watch();
      open();
      if (channel) publish(); // some tabs may be waiting for an answer
    } else {
      leave = void leave?.();
      channel = void channel?.close();
      liveTimer = void clearTimeout(liveTimer);
    }
  };

  // ---- the page's life cycle ----

  const sleep = () => {
    if (role === ASLEEP) return;
    become(ASLEEP);
    if (state === "open") options.onState?.((state = "connecting"));
  };

  // A user who comes back does not wait for a backoff, or for a leader that has stopped without an event.
  const wake = ({ type }) => {
    if (type === "visibilitychange" && host.document?.hidden) return;
    if (role === ASLEEP) return become(JOINING);
    if (type === "pageshow") return; // also follows the first load
    if (state !== "open") {
      since = Date.now();
      judgeLive(); // starts the timer of a page that was prerendered
    }
    if (role === LEADING) watch();
    ask();
  };

  const observe = (method) => {
    host[method]?.("pagehide", sleep);
    host[method]?.("pageshow", wake);
    host.document?.[method]("freeze", sleep);
    host.document?.[method]("resume", wake);
    host.document?.[method]("visibilitychange", wake);
  };

  if (id) setTimeout(handle); // a given position makes the stream ready
  observe("addEventListener");
  become(JOINING);

  return {
    ready,
    get state() {
      return state;
    },
    get lastEventId() {
      return id;
    },
    get behindSeconds() {
      return behindSeconds;
    },
    get isLive() {
      return isLive;
    },
    ...(isRows && {
      follow: (subjects) => list(entriesOf([], subjects)),
      covers: (subject) => id && wanted.includes("subject=" + subject) && covers(covered, "subject=" + subject),
    }),
    close() {
      become(CLOSED);
      for (const timer of [flushTimer, resetTimer]) clearTimeout(timer);
      observe("removeEventListener");
    },
  };
}
