// rowbell.js: follows a Rowbell stream (GET /events, docs/browsers/stream.md) and says which queries to fetch again.
//
//  EventSource --> this tab, if it leads --> BroadcastChannel --> the other tabs
//                          \-> changes wait 250 ms, one call of invalidate() for all of them
//
// The tab that holds a Web Lock is the leader. It owns the connection and forwards each event to the other tabs, with
// the positions before and after it. A tab that is not at the earlier position has missed an event and resets. When the
// leader closes, the next tab gets the lock and resumes from its own position. A frozen tab keeps its lock, so the other
// tabs query a silent leader and replace it if it does not answer.
//
// The connection's filter is the union of what the tabs want. Each tab holds a second lock whose name lists that, so any
// leader finds all living tabs with locks.query(), frozen ones included. If a new tab wants more, the leader reconnects
// from its position, so the others miss nothing. Each message says what its position covers. A tab ignores the messages
// that do not cover it, and drops the changes that only other tabs want.
//
// EventSource reconnects only after status 200, and never detects a half-open connection. So this module stores the last
// position and reopens connections that are closed or silent (the gateway sends pings with ?ping=1).

const FLOOR_MS = 500; // the minimum delay between two attempts
const BACKOFF_MS = 1000; // doubles with each attempt
const BACKOFF_MAX_MS = 30000;
const RETRY_MAX_MS = 35000; // a gateway without its database may ask for a delay of 30 s
const ANSWER_MS = 3000; // a leader that does not answer in this time is frozen
const KEYS_MAX = 100; // more changed rows than this invalidate the whole table
const CLOSED = 2; // EventSource.CLOSED
const FILTER_MAX = 64; // the gateway's limit for tables and subjects
const FILTER_BYTES_MAX = 2048; // proxies refuse long URLs, and a ticket needs room too
const EVERYTHING = "*"; // an entry of a filter; the others are "table=posts" and "subject=posts/p1"

const REFUSALS = {
  ticket: "the URL function failed",
  unauthenticated: "the gateway answered 401 (unauthenticated)",
  forbidden: "the gateway answered 403 (forbidden)",
  cors: "CORS blocked the response; check the gateway's --cors-origin",
};
const COOKIE_HINT = "; cookies reach another origin or port only with the option withCredentials: true";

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
    return new TextEncoder().encode(table).length <= 190 && key === rowKey(...key.split("/").map(decodeURIComponent));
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
const backoffMs = (host, tries) => FLOOR_MS + host.Math.random() * Math.min(BACKOFF_MAX_MS, BACKOFF_MS * 2 ** tries);

/**
 * Runs one load at a time, and one more after it if a call came meanwhile. Parallel loads could answer out of order,
 * and if each call cancelled the load before it, a busy table would let none finish.
 * @template {unknown[]} Args
 * @param {(...args: Args) => unknown} load
 * @returns {(...args: Args) => void}
 */
export function refresher(load, host = globalThis) {
  let wanted; // the arguments of the latest call that no load has begun for
  let loading = false;
  let failures = 0;
  let retryTimer;

  const refresh = async (...args) => {
    wanted = args;
    if (loading) return;
    host.clearTimeout(retryTimer);
    wanted = undefined;
    loading = true;
    try {
      await load(...args);
      failures = 0;
    } catch (error) {
      retryTimer = host.setTimeout(() => refresh(...args), backoffMs(host, failures++));
      if (host.reportError) host.reportError(error);
      else console.error(error);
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
    return { ready: Promise.resolve(), state: "connecting", lastEventId: "", behindSeconds: 0, close() {} };
  }

  // The base is fixed now, because a router may change the page's URL before a reconnect.
  const base = host.document?.baseURI ?? host.location?.href;
  if (typeof url !== "function") url = new URL(url, base).href; // an invalid URL throws before anything has started

  const {
    withCredentials = false,
    share = typeof url === "string" && url,
    coalesceMs = 250,
    spreadMs = 5000,
    silenceMs = 60000,
  } = options;
  const { setTimeout, clearTimeout, Date, Math } = host;
  const locks = host.navigator?.locks;
  const { url: stream, group, merges, wanted: firstWanted } = sharingOf(url, options, isRows);
  const name = "rowbell 2 " + JSON.stringify([withCredentials, ...group]); // 2 is the version of the messages
  const channel = share && locks && host.BroadcastChannel ? new host.BroadcastChannel(name) : undefined;

  let id = options.lastEventId ?? ""; // the last position, "" before the first
  let told = ""; // the position that the other tabs know
  let uncovered = false; // a connection ended before its position was known, so events may be missing
  let wanted = firstWanted; // this tab's filter
  let covered = new Set(wanted); // the stream brings all changes after `id` that match this filter
  let requested = []; // what tabs have asked for since the last attempt began
  let behindSeconds = 0;
  let reportedSeconds = 0; // the last argument of onBehind
  let state = "connecting";
  let leading = false;
  let term = 0; // when the newest known leader began
  let closed = false;
  let source;
  let attempt = 0; // results of earlier attempts are ignored
  let tries = 0;
  let attemptedAt;
  let retryTimer, widenTimer, watchTimer, flushTimer, resetTimer;
  let heardAt = Date.now();
  let patienceMs = silenceMs; // how long nothing may be heard
  let asked = false;
  let candidacy; // the AbortController of our request for the lock
  let release; // gives the lock back
  let leave; // gives back the lock that lists `wanted`
  let probe; // the AbortController of the request that diagnoses a failed connection
  let refusal; // in the state "unauthorized": a key of REFUSALS
  let hint = ""; // ends the message of that refusal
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

  // The application's callbacks run last, so an exception in one loses no event.
  const handle = (type, data) => {
    if (closed) return;
    const isChange = type === "change" && (!merges || wants(data));
    if (isChange) {
      if (!pending.size) flushTimer = setTimeout(flush, coalesceMs);
      pending.set(data.table, (pending.get(data.table) ?? new Set()).add(data.key));
    } else if (type === "reset") {
      // A reset often reaches all clients at once, so their refetches are spread out.
      resetTimer ??= setTimeout(() => {
        resetTimer = undefined;
        options.invalidateAll?.(data.reason);
      }, Math.random() * spreadMs);
    }
    if (id && becomeReady) {
      becomeReady();
      becomeReady = undefined;
      options.onReady?.();
    }
    if (isChange) options.onChange?.(data, id);
    if (type === "reset") options.onReset?.(data.reason, id);
    if (behindSeconds !== reportedSeconds && !closed) {
      reportedSeconds = behindSeconds;
      options.onBehind?.(behindSeconds);
    }
    options.onPosition?.(id);
  };

  const post = (type, data) => {
    if (!closed) channel?.postMessage({ type, data, term, state, refusal, hint, behindSeconds, covered, before: told, id });
    told = id;
  };

  const setState = (now, reason, cause) => {
    const before = state;
    if (now === before && reason === refusal) return;
    state = now;
    refusal = reason;
    if (leading) post("state");
    const text = "rowbell: " + REFUSALS[reason] + (reason === "unauthenticated" ? hint : "");
    const error = reason && Object.assign(new Error(text, { cause }), { reason });
    if (error) failReady(error);
    if (now !== before) options.onState?.(now);
    if (error) options.onError?.(error);
  };

  const heard = () => {
    heardAt = Date.now();
    patienceMs = silenceMs;
    asked = false;
  };

  // ---- the connection ----

  const disconnect = () => {
    attempt++;
    probe?.abort();
    clearTimeout(widenTimer);
    clearTimeout(retryTimer);
    retryTimer = undefined;
    source?.close();
    source = undefined;
  };

  const reopen = () => {
    disconnect();
    uncovered ||= !id;
    retryTimer = setTimeout(open, backoffMs(host, tries++));
    if (!refusal) setState("connecting");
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
    if (!response && !id && isForeign && (await head("no-cors"))) reason = "cors";
    hint = isForeign && !withCredentials && !target.searchParams.has("ticket") ? COOKIE_HINT : "";
    if (reason && !signal.aborted) setState("unauthorized", reason);
  };

  const tell = (type, data) => {
    post(type, data);
    handle(type, data);
  };

  const listen = (address) => {
    const target = new URL(address, base);
    for (const pair of merges ? parametersCovering(covered) : parametersOf(wanted)) target.searchParams.append(...pair);
    target.searchParams.set("ping", "1");
    if (id) target.searchParams.set("last_event_id", id);
    const mine = (source = new host.EventSource(target.href, { withCredentials }));
    let opened = false;
    let admitted = false; // opened at least once

    mine.onopen = () => {
      if (mine !== source) return;
      heard();
      opened = admitted = true;
      tries = 0;
      setState("open");
      post("state");
    };
    mine.onerror = () => {
      if (mine !== source) return;
      heard();
      // The browser may reconnect once, after the gateway's retry delay. Left alone, it would then retry the same URL
      // forever without a backoff.
      const rejected = mine.readyState === CLOSED;
      if (!opened || rejected) {
        reopen();
        // A ticket that worked and then expired is normal: the next attempt gets a new one.
        if (rejected && !admitted && !closed) diagnose(target);
        return;
      }
      opened = false;
      if (patienceMs < RETRY_MAX_MS) patienceMs = RETRY_MAX_MS;
      uncovered ||= !id;
      setState("connecting");
    };
    for (const type of ["ping", "change", "reset"]) {
      mine.addEventListener(type, (event) => {
        if (mine !== source) return;
        heard();
        id = event.lastEventId || id; // "" until this EventSource itself has had one
        const missed = uncovered && id;
        uncovered &&= !id;
        const data = JSON.parse(event.data);
        if (type === "ping") behindSeconds = data.behind_seconds ?? 0;
        if (missed && type !== "reset") tell("reset", { reason: "position_unknown" });
        tell(type, data);
      });
    }
  };

  const dial = () => {
    if (typeof stream === "string") return listen(stream);
    const mine = attempt;
    Promise.resolve()
      .then(() => (isRows ? stream(parametersOf(covered).map(([, subject]) => subject)) : stream()))
      .then((address) => mine === attempt && listen(address))
      .catch((cause) => {
        if (mine !== attempt) return;
        reopen();
        setState("unauthorized", "ticket", cause);
      });
  };

  const open = async () => {
    disconnect();
    heard();
    attemptedAt = Date.now();
    requested = [];
    const mine = attempt;
    const others = channel && merges ? await wantedByTabs() : [];
    if (mine !== attempt) return;
    covered = new Set([...wanted, ...others, ...requested]);
    dial();
    // The position cannot move between two connections, so it already holds for the new filter.
    if (merges && id) announce();
  };

  // ---- the other tabs ----

  const announce = () => {
    post("state");
    setTimeout(handle); // not at once, because connect() may not have returned yet
  };

  const wantedByTabs = async () => {
    const { held = [] } = await locks.query().catch(() => ({}));
    return held.flatMap((lock) => (lock.name.startsWith(name + "[") ? JSON.parse(lock.name.slice(name.length)) : []));
  };

  // Reconnects if a tab wants more. What a tab no longer wants stays in the filter until then.
  const widen = () => {
    clearTimeout(widenTimer);
    if (requested.every((entry) => covers(covered, entry))) return;
    const age = Date.now() - attemptedAt;
    if (age >= 0 && age < FLOOR_MS) widenTimer = setTimeout(widen, FLOOR_MS - age);
    else open();
  };

  const answer = (entries) => {
    requested = [...new Set([...requested, ...entries])];
    post("state");
    widen();
  };

  const lead = () => {
    leading = true;
    term = Date.now() > term ? Date.now() : term + 1;
    told = id ||= told;
    post("state"); // some tabs may be waiting for an answer
    open();
  };

  const campaign = (steal) => {
    candidacy?.abort();
    const mine = (candidacy = new AbortController());
    locks
      .request(name, steal ? { steal } : { signal: mine.signal }, () => {
        if (closed || mine !== candidacy) return;
        lead();
        return new Promise((resolve) => (release = resolve));
      })
      .catch((error) => {
        if (closed || mine !== candidacy) return;
        if (error.name !== "AbortError") return lead(); // locks are unavailable: connect without sharing
        // Another tab took over, because this one was frozen.
        leading = false;
        disconnect();
        heard();
        campaign();
        ask();
      });
  };

  const hear = ({ data: message }) => {
    if (message.type === "ask") return leading ? answer(message.wanted) : expectAnswer();
    if (leading || message.term < term) return; // from a leader that was replaced and does not know it yet
    heard();
    ({ term, hint } = message);
    const lacking = wanted.filter((entry) => !covers(message.covered, entry));
    if (lacking.length && message.type === "ping") ask(); // the leader may not have heard the first time
    // The position must hold for all that it held for. A row that rows.js has just added can wait.
    if (lacking.some((entry) => covers(covered, entry))) {
      told = message.id; // where to resume if this tab must lead before it has a position
      return setState(message.state, message.refusal);
    }
    behindSeconds = message.behindSeconds;
    if (message.id) {
      const missed = id && message.before !== id;
      ({ id, covered } = message);
      if (missed && message.type !== "reset") handle("reset", { reason: "tab_missed" });
    }
    setState(message.state, message.refusal);
    handle(message.type, message.data);
  };

  // A tab without a position waits longer, because the others would miss events if it took over.
  const expectAnswer = () => {
    if (asked) return;
    asked = true;
    patienceMs = 0;
    clearTimeout(watchTimer);
    watchTimer = setTimeout(watch, id ? ANSWER_MS : 2 * ANSWER_MS);
  };

  const ask = () => {
    if (closed) return;
    if (leading) return answer(wanted);
    channel.postMessage({ type: "ask", wanted });
    expectAnswer();
  };

  const enter = () => {
    channel.onmessage = hear;
    campaign();
  };

  // Entries count only when their lock is held, and the former lock goes only then. So no leader overlooks one.
  const join = (entries) => {
    const leaveFormer = leave;
    const left = new Promise((resolve) => (leave = resolve));
    const mine = leave;
    const onListed = () => {
      leaveFormer?.();
      if (closed || mine !== leave) return left;
      wanted = entries;
      if (channel && !channel.onmessage) enter();
      ask();
      return left;
    };
    wanted = wanted.filter((entry) => entries.includes(entry));
    if (channel && merges) locks.request(name + JSON.stringify(entries), { mode: "shared" }, onListed).catch(onListed);
    else onListed();
  };

  const watch = () => {
    clearTimeout(watchTimer);
    const age = Date.now() - heardAt;
    const silent = age < 0 || age >= patienceMs; // below 0: the clock was set back
    if (silent && leading && !retryTimer) {
      heard();
      reopen();
    } else if (silent && !leading && asked) {
      heard();
      campaign(true);
    } else if (silent && !leading) {
      return ask();
    }
    const leftMs = silent ? silenceMs : Math.min(silenceMs, patienceMs - age);
    if (!closed) watchTimer = setTimeout(watch, leftMs);
  };

  // After sleep, check for missed events and for a silent leader.
  const wake = () => {
    if (host.document.visibilityState !== "visible") return;
    if (leading) watch();
    else if (candidacy) ask();
  };

  const onWake = (change) => {
    for (const event of ["visibilitychange", "resume"]) host.document?.[change](event, wake);
  };

  if (id) setTimeout(handle); // a given position makes the stream ready
  onWake("addEventListener");
  watch();
  if (channel) join(wanted);
  else lead();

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
    ...(isRows && {
      follow: (subjects) => join(entriesOf([], subjects)),
      covers: (subject) => id && wanted.includes("subject=" + subject) && covers(covered, "subject=" + subject),
    }),
    close() {
      closed = true;
      disconnect();
      for (const timer of [watchTimer, flushTimer, resetTimer]) clearTimeout(timer);
      onWake("removeEventListener");
      candidacy?.abort();
      release?.();
      leave?.();
      channel?.close();
    },
  };
}
