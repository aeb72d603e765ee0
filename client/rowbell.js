// rowbell.js: follows a Rowbell stream (GET /events, docs/browsers/stream.md) and says which queries to fetch again.
//
//   gateway --> createConnection --> joinTabs --> createReporter --> the application's callbacks
//               (the leading tab)     |    ^
//                                     v    |
//                               BroadcastChannel (the other tabs)
//
// Each part keeps its own state, and connect() puts them together. They share one file, because pages copy or serve
// this file alone.

/** @import { Change, Connection, Options, RowbellError, State, StreamUrl } from "./rowbell.js" */
/** @typedef {typeof globalThis & {document?: {prerendering?: boolean}}} Host the browser's globals; tests pass their own */
/** @typedef {ReturnType<typeof setTimeout> | undefined} Timer */
/** @typedef {{-readonly [Name in keyof Connection]: Connection[Name]}} Status what the application sees of the stream */
/** @typedef {{access: string, rows?: string[]}} Rights the data of the ping that follows a replay */
/**
 * The leader's message to all tabs: the whole state of the stream, and the event that has changed it.
 * @typedef {object} Message
 * @property {string} id the position; "" before the first
 * @property {string} [before] the position of the message before it
 * @property {Set<string>} covered the filter for which all changes up to `id` were sent
 * @property {Rights} [rights] with which they were read
 * @property {State} state
 * @property {RowbellError["reason"]} [refusal] in the state "unauthorized"
 * @property {string} [hint] ends the refusal's text
 * @property {number} behindSeconds
 * @property {number} term when this leader began
 * @property {number} triedAt when its last attempt began that has had an answer
 * @property {"ping" | "change" | "reset" | "state"} [type]
 * @property {any} [data] the event's JSON
 */
/** @typedef {{type: "ask", wanted: string[], since: number, url: string | false}} Question a tab's request to the leader */
/** @typedef {(changes?: Partial<Message>, type?: Message["type"], data?: unknown, cause?: unknown) => void} Publish */

const FLOOR_MS = 500; // the minimum delay between two attempts
const BACKOFF_MS = 1000; // doubles with each attempt
const BACKOFF_MAX_MS = 30000;
const EVERYTHING = "*"; // an entry of a filter; the others are "table=posts" and "subject=posts/p1"

const REFUSALS = {
  ticket: "the URL function failed",
  unauthenticated: "the gateway answered 401 (unauthenticated)",
  forbidden: "the gateway answered 403 (forbidden)",
  cors: "CORS blocked the gateway; check its --cors-origin",
};

/**
 * A row's key as the stream writes it: each part percent-encoded (RFC 3986), joined by "/".
 * @param {(string | number | boolean)[]} parts
 */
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

/** @typedef {[name: string, value: string][]} Parameters of a URL's query */

/** @param {Iterable<string>} entries */
const parametersOf = (entries) => /** @type {Parameters} */ ([...entries].map((entry) => entry.split(/=(.*)/s, 2)));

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
  const FILTER_MAX = 64; // the gateway's limit for tables and subjects
  const FILTER_BYTES_MAX = 2048; // proxies refuse long URLs, and a ticket needs room too
  if (filter.has(EVERYTHING)) return [];
  const fits = (/** @type {Parameters} */ pairs) =>
    pairs.length <= FILTER_MAX && String(new URLSearchParams(pairs)).length <= FILTER_BYTES_MAX;
  return [filter, new Set([...filter].map(tableEntryOf))].map(parametersOf).find(fits) ?? [];
}

/**
 * @typedef {object} Sharing
 * @property {string | ((subjects?: string[]) => string | Promise<string>)} url
 * @property {unknown[]} group tabs of one group share a connection
 * @property {boolean} merges their filters may differ
 * @property {string[]} wanted this tab's filter
 */

/**
 * Decides with whom a connection is shared.
 * @param {StreamUrl} url @param {Options} options @param {unknown} isRows
 * @returns {Sharing}
 */
function sharingOf(url, { tables = [], subjects = [], share }, isRows) {
  const wanted = entriesOf(tables, subjects);
  const fixed = { url, merges: false, group: [share ?? url, wanted], wanted };
  // A ticket may name rows. Only the URL function of connectRows() is told the rows of other tabs.
  if (typeof url === "function") return isRows ? { ...fixed, merges: true, group: [share, "rows"] } : fixed;

  const bare = new URL(url);
  tables = [...bare.searchParams.getAll("table"), ...tables];
  subjects = [...bare.searchParams.getAll("subject"), ...subjects];
  if (bare.searchParams.has("table")) bare.searchParams.delete("table");
  if (bare.searchParams.has("subject")) bare.searchParams.delete("subject");
  // The gateway refuses a whole request for one invalid entry. And under one `share`, each tab may have its own ticket.
  if (!isRows && (tables.includes("") || !subjects.every(isSubject) || (share && bare.search))) return fixed;
  const entries = entriesOf(tables, subjects);
  return { url: bare.href, merges: true, group: [share, bare.href], wanted: entries.length ? entries : [EVERYTHING] };
}

/** @param {Host} host */
const baseOf = (host) => host.document?.baseURI ?? host.location?.href;

/** @param {Host} host @param {number} tries */
const backoffMs = (host, tries, mostMs = BACKOFF_MAX_MS) =>
  FLOOR_MS + host.Math.random() * Math.min(mostMs, BACKOFF_MS * 2 ** tries);

/**
 * Returns what is left of `ms` since the time `began`. If the clock was set back, nothing is.
 * @param {Host} host @param {number} began @param {number} ms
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
  const LOADS_APART_MS = 200;
  /** @type {Args | undefined} the arguments of the latest call that no load has begun for */
  let wanted;
  let loading = false;
  let failures = 0;
  let loadedAt = -Infinity; // when the last load began
  /** @type {Timer} */ let timer;

  /** @param {Args} args */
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
    if (wanted) refresh(.../** @type {Args} */ (wanted));
  };
  return (...args) => void refresh(...args);
}

// ---- calls to the application ----

/**
 * Calls the callbacks in `options`, and keeps `status` up to date, except for its position and lag.
 * @param {Host} host @param {Options} options @param {Status} status
 */
function createReporter(host, options, status) {
  const NOT_LIVE_MS = 6000; // longer than the usual pause when a credential is renewed
  const NOT_HEARD_MS = 10000; // that pause, after the 4 s between a gateway's pings
  const KEYS_MAX = 100; // more changed rows than this invalidate the whole table
  const { setTimeout, clearTimeout } = host;
  const { coalesceMs = 250, spreadMs = 5000 } = options;
  /** @type {Map<string, Set<string>>} for each table, the keys that changed */
  const pending = new Map();
  let reportedSeconds = 0; // the last argument of onBehind
  let isClosed = false;
  /** @type {Message["refusal"]} */ let refusal;
  /** @type {Timer} */ let flushTimer;
  /** @type {Timer} */ let resetTimer;
  /** @type {Timer} */ let liveTimer;
  /** @type {(() => void) | undefined} */ let becomeReady;
  /** @type {(error: Error) => void} */ let failReady;

  status.ready = new Promise((...settle) => ([becomeReady, failReady] = settle));
  status.ready.catch(() => {}); // the application does not have to await it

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

  const setLive = (now = false) => {
    if (now === status.isLive) return;
    status.isLive = now;
    options.onLive?.(now);
  };

  /** @param {State} now */
  const setState = (now) => {
    if (now === status.state) return;
    status.state = now;
    options.onState?.(now);
  };

  // A short pause is no reason to warn a user. A stream that is open but silent is one.
  const judgeLive = () => {
    if (isClosed || host.document?.prerendering) return; // a prerendered page cannot lead or follow yet
    if (status.state === "connecting") return (liveTimer ??= setTimeout(setLive, NOT_LIVE_MS));
    clearTimeout(liveTimer);
    liveTimer = setTimeout(setLive, NOT_HEARD_MS);
    setLive(status.state === "open" && !status.behindSeconds);
  };

  /**
   * The application's callbacks run last, so an exception in one loses no event.
   * @param {Message["type"]} [type] @param {any} [data]
   */
  const reportEvent = (type, data) => {
    if (isClosed) return;
    if (type === "change") {
      if (!pending.size) flushTimer = setTimeout(flush, coalesceMs);
      pending.set(data.table, (pending.get(data.table) ?? new Set()).add(data.key));
    } else if (type === "reset") {
      // A gateway's reset often reaches all clients at once, so their refetches are spread out.
      resetTimer ??= setTimeout(() => {
        resetTimer = undefined;
        options.invalidateAll?.(data.reason);
      }, data.reason === "tab_missed" ? 0 : host.Math.random() * spreadMs);
    }
    if (status.lastEventId && becomeReady) {
      becomeReady();
      becomeReady = undefined;
      options.onReady?.();
    }
    if (type === "change") options.onChange?.(data, status.lastEventId);
    if (type === "reset") options.onReset?.(data.reason, status.lastEventId);
    if (status.behindSeconds !== reportedSeconds && !isClosed) options.onBehind?.((reportedSeconds = status.behindSeconds));
    options.onPosition?.(status.lastEventId);
  };

  /** @param {Message} message @param {unknown} cause */
  const reportState = (message, cause) => {
    const reason = refusal !== message.refusal && message.refusal;
    const error = reason && Object.assign(new Error("rowbell: " + REFUSALS[reason] + message.hint, { cause }), { reason });
    refusal = message.refusal;
    if (error) failReady(error);
    setState(message.state);
    if (error) options.onError?.(error);
    judgeLive();
  };

  /** The page sleeps, or has closed the stream. @param {boolean} isFinal */
  const stop = (isFinal) => {
    liveTimer = void clearTimeout(liveTimer);
    isClosed = isFinal;
    if (isClosed) {
      clearTimeout(flushTimer);
      clearTimeout(resetTimer);
    } else if (status.state === "open") {
      setState("connecting");
    }
  };

  return /** @type {const} */ ([reportEvent, reportState, judgeLive, stop]);
}

// ---- the connection ----

/** @param {Message} message @returns {{state: State}} the state while there is no connection */
const interrupted = (message) => ({ state: message.refusal ? "unauthorized" : "connecting" });

/**
 * Keeps an EventSource open from start() until disconnect(), and publishes what it hears. It knows no locks or roles.
 *
 * EventSource gives up after an error status, never detects a half-open connection, and resumes by a header that proxies
 * drop. So this closes it at its first error, and opens another one with the position in the URL.
 * @param {Host} host
 * @param {Options} options
 * @param {Sharing} sharing
 * @param {() => Message} latest returns what was last published, by this tab or by an earlier leader
 * @param {Publish} publish
 * @param {() => void} heard is called at each sign of life
 * @param {(use: (entries: string[]) => void) => void} withWanted finds the filter that is wanted now
 * @param {() => void} retry is called when the delay after a failure is over. It calls open() or disconnect().
 */
function createConnection(host, options, sharing, latest, publish, heard, withWanted, retry) {
  const OUTAGE_BACKOFF_MAX_MS = 4000; // two attempts within 10 s, so that a page finds the one of two gateways that is back
  const { setTimeout, clearTimeout } = host;
  const { withCredentials = false } = options;
  // The base is fixed now, because a router may change the page's URL before a reconnect.
  const base = baseOf(host);
  let address = sharing.url; // a URL is that of the newest tab, whose ticket is the newest
  /** @type {Set<string>} */
  let filter = new Set(); // of the last attempt
  /** @type {string[]} what tabs have asked for since that attempt began */
  let requested = [];
  let neededAt = 0; // the greatest `since` that tabs have told
  let attemptedAt = 0;
  let tries = 0;
  let uncovered = false; // a connection ended before its position was known, so events may be missing
  let attempt = new AbortController(); // is aborted when its results no longer count
  /** @type {Timer} */ let retryTimer;
  /** @type {Timer} */ let widenTimer;

  const disconnect = () => {
    attempt.abort();
    attempt = new AbortController();
    clearTimeout(widenTimer);
    retryTimer = void clearTimeout(retryTimer);
  };

  /** @param {Message["refusal"]} refusal @param {string} hint @param {unknown} [cause] */
  const refused = (refusal, hint, cause) =>
    publish({ state: "unauthorized", refusal, hint, triedAt: attemptedAt }, "state", undefined, cause);

  /** Does nothing while it waits to do so. @param {number} [delayMs] */
  const reopen = (delayMs) => {
    if (retryTimer) return;
    const isDenied = latest().refusal === "unauthenticated" || latest().refusal === "forbidden";
    disconnect();
    heard();
    uncovered ||= !latest().id;
    retryTimer = setTimeout(retry, delayMs ?? backoffMs(host, tries++, isDenied ? BACKOFF_MAX_MS : OUTAGE_BACKOFF_MAX_MS));
    publish(interrupted(latest()));
  };

  /** EventSource hides the status, so a HEAD request asks for it. Outages are not reported. @param {URL} target */
  const diagnose = async (target) => {
    const mine = attempt;
    const head = (/** @type {RequestMode} */ mode) =>
      host
        .fetch?.(target.href, { method: "HEAD", mode, signal: mine.signal, credentials: withCredentials ? "include" : "same-origin" })
        .catch(() => undefined);
    const response = await head("cors");
    /** @type {Message["refusal"]} */
    let reason = response?.status === 401 ? "unauthenticated" : response?.status === 403 ? "forbidden" : undefined;
    const isForeign = target.origin !== host.location?.origin;
    // If the stream has worked before, a response without CORS headers is more likely a proxy's error page.
    if (!response && !latest().id && isForeign && (await head("no-cors"))) reason = "cors";
    const lacksCookie = reason === "unauthenticated" && isForeign && !withCredentials && !target.searchParams.has("ticket");
    const hint = lacksCookie ? "; cookies for another origin or port need withCredentials: true" : "";
    if (reason && mine === attempt) refused(reason, hint);
  };

  /**
   * A filter that has grown may match more since the position than a gateway replays. That reset would hit tabs that have
   * missed nothing. So the leader then makes a detour: it catches up with the former filter, and widens it from there.
   * @param {string} url @param {unknown} mayDetour @param {boolean} [isDetour]
   */
  const listen = (url, mayDetour, isDetour) => {
    const target = new URL(url, base);
    for (const pair of (sharing.merges ? parametersCovering : parametersOf)(filter)) target.searchParams.append(...pair);
    target.searchParams.set("ping", "1");
    target.searchParams.set("control", "1");
    if (latest().id) target.searchParams.set("last_event_id", latest().id);
    const source = new host.EventSource(target.href, { withCredentials });
    const mine = attempt;
    mine.signal.onabort = () => source.close();
    /** @type {number | undefined} set once the gateway has said that it ends this connection */
    let retryMs;

    source.onerror = () => {
      if (mine !== attempt) return;
      const isRejected = source.readyState === 2; // EventSource.CLOSED
      reopen(retryMs);
      if (isRejected && retryTimer) diagnose(target); // unless a callback has closed the stream
    };
    // Only an event shows that the stream works. A proxy without a gateway answers 200 too.
    for (const type of /** @type {const} */ (["ping", "change", "reset"])) {
      source.addEventListener(type, (event) => {
        if (mine !== attempt) return;
        heard();
        const data = JSON.parse(event.data);
        if (data.retry_ms >= 0) return (retryMs = Math.max(data.retry_ms, FLOOR_MS));
        if (mayDetour && data.reason === "replay_limit") return dial(latest().covered, false, true);
        mayDetour = false;
        /** @type {Partial<Message>} */
        const changes = { id: event.lastEventId || latest().id, covered: filter, triedAt: attemptedAt };
        if (!retryMs) {
          changes.state = "open";
          changes.refusal = undefined;
        }
        if (type === "ping") changes.behindSeconds = data.behind_seconds ?? 0;
        if (data.access) changes.rights = data;
        tries = 0;
        if (uncovered && changes.id) {
          uncovered = false;
          if (type !== "reset") publish(changes, "reset", { reason: "position_unknown" });
        }
        publish(changes, type, data);
        if (isDetour && type !== "change" && mine === attempt) open(false);
      });
    }
  };

  /** @param {Set<string>} entries @param {unknown} mayDetour @param {boolean} [isDetour] */
  const dial = (entries, mayDetour, isDetour) => {
    disconnect();
    attemptedAt = Math.max(host.Date.now(), neededAt);
    filter = entries;
    const mine = attempt;
    const url = address;
    if (typeof url !== "function") return listen(url, mayDetour, isDetour);
    Promise.resolve()
      .then(() => (sharing.merges ? url(parametersOf(filter).map(([, subject]) => subject)) : url()))
      .then((url) => mine === attempt && listen(url, mayDetour, isDetour))
      .catch((cause) => {
        if (mine !== attempt) return;
        reopen();
        refused("ticket", "", cause);
      });
  };

  const open = (mayDetour = true) => {
    disconnect();
    heard();
    attemptedAt = host.Date.now(); // no other attempt begins while the filter is being found
    requested = [];
    const mine = attempt;
    withWanted((wanted) => {
      if (mine !== attempt) return;
      const entries = new Set([...wanted, ...requested]);
      const kept = new Set([...entries].filter((entry) => covers(latest().covered, entry)));
      dial(entries, mayDetour && latest().id && kept.size && kept.size < entries.size);
      // No tab may count on an entry that is being dropped. A new entry counts from the first event on.
      if ([...latest().covered].some((entry) => !kept.has(entry))) publish({ covered: kept });
    });
  };

  /**
   * Reconnects if a tab is new or wants more. What a tab no longer wants stays in the filter until then.
   * @param {Question} question
   */
  const widen = (question) => {
    requested = [...new Set([...requested, ...question.wanted])];
    if (question.since > neededAt) {
      neededAt = question.since;
      address = question.url || address;
    }
    clearTimeout(widenTimer);
    if (neededAt <= attemptedAt && requested.every((entry) => covers(filter, entry))) return;
    const waitMs = leftOf(host, attemptedAt, FLOOR_MS);
    if (waitMs) widenTimer = setTimeout(() => widen(question), waitMs);
    else open();
  };

  /** @param {number} since when this tab began to need a new attempt */
  const start = (since) => {
    address = sharing.url;
    neededAt = since;
    open();
  };

  return /** @type {const} */ ([start, open, widen, reopen, disconnect]);
}

// ---- the tabs ----

/**
 * Makes this tab one of those that share a connection, and reports the messages that concern it. It knows no EventSource.
 *
 * Each tab has one role, and only become() changes it:
 *
 *           loaded,            its filter                it gets the lock, or takes it
 *           shown again        is listed                 from a silent or refused leader
 *   ASLEEP ----------> JOINING ---------> FOLLOWING ------------------------------------> LEADING
 *     ^                                       ^        refused, or the lock was taken        |
 *     |                                       +----------------------------------------------+
 *     +-- left, cached or frozen, from any role           close() leads from any role to CLOSED
 *
 * A tab that is asleep holds no connection, lock or channel. A tab that does not share goes from JOINING to LEADING.
 *
 * The leader holds a Web Lock and the connection. Each of its messages has the whole state of the stream, and the
 * position before it. Every tab, the leader too, learns of the stream only in receive(). A tab that is not at the earlier
 * position has missed an event and resets. The next leader goes on from the last message.
 *
 * The connection's filter is the union of what the tabs want. Each tab holds a second lock whose name lists that, so any
 * leader finds them with locks.query(). Each message says what its position covers. A tab ignores the messages that do
 * not cover it, and drops the changes that only other tabs want.
 *
 * A new page may have new rights. So the leader reconnects for it, and the page accepts neither a position nor a refusal
 * from an attempt that began before it.
 * @param {Host} host @param {Options} options @param {Sharing} sharing @param {Status} status
 * @returns {[setFilter: (entries: string[]) => void, isCovered: (entry: string) => unknown]}
 */
function joinTabs(host, options, sharing, status) {
  const ASLEEP = 0, JOINING = 1, FOLLOWING = 2, LEADING = 3, CLOSED = 4;
  const ANSWER_MS = 3000; // a leader that does not answer in this time has stopped
  const { setTimeout, clearTimeout } = host;
  const { withCredentials = false, share = typeof sharing.url !== "function", silenceMs = 20000 } = options;
  const locks = host.navigator?.locks;
  const name = "rowbell 3 " + JSON.stringify([withCredentials, ...sharing.group]); // 3 is the version of the messages
  status.lastEventId = options.lastEventId ?? "";

  // This tab.
  let role = ASLEEP;
  let since = 0; // when it began to need a new attempt; 0 once it has heard how that went
  let wanted = sharing.wanted; // its filter
  let listed = wanted; // what `wanted` will be when its lock is held
  let covered = new Set(wanted); // it has had all changes up to its position that match this filter
  let coveredBefore = covered; // what `covered` was when the last attempt began
  /** @type {Rights | undefined} with which it got them */
  let rights;

  // The other tabs.
  /** @type {Message} the leader's last message */
  let latest = { id: status.lastEventId, covered, state: "connecting", behindSeconds: 0, term: 0, triedAt: 0 };
  let heardAt = 0;
  let asked = false; // an answer of the leader is due
  /** @type {Timer} */ let watchTimer;
  /** @type {BroadcastChannel | undefined} */ let channel;
  /** @type {AbortController | undefined} ends our request for the lock */ let candidacy;
  /** @type {((value?: unknown) => void) | undefined} gives the lock back */ let release;
  /** @type {typeof release} gives back the lock that lists `wanted` */ let leave;

  const [reportEvent, reportState, judgeLive, stopReports] = createReporter(host, options, status);

  // ---- messages ----

  /** A change without a key concerns each row of its table. @param {Change} change */
  const wants = ({ table, key }) =>
    wanted.some((entry) =>
      [EVERYTHING, "table=" + table, "subject=" + table + "/" + key].includes(key ? entry : tableEntryOf(entry)),
    );

  /**
   * A ticket grants other rows whenever a page follows others. That matters only for a row that was followed before.
   * @param {Rights} now @param {Rights} before
   */
  const showsMore = (now, before) =>
    now.access !== before.access ||
    now.rows?.some((row) => !before.rows?.includes(row) && covers(coveredBefore, "subject=" + row.split(" ")[0]));

  /** @param {Message} message @param {unknown} [cause] */
  const receive = (message, cause) => {
    const id = status.lastEventId;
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
    if (lacking.some((entry) => covers(covered, entry))) return message.state === "open" || reportState(message, cause);
    const type = id || !message.before ? message.type : "state"; // the replay for other tabs does not concern a new one
    let missed;
    if (message.id) {
      if (id && message.before !== id) missed = "tab_missed";
      // The position may have passed changes that only the new rights show.
      else if (rights && message.rights && showsMore(message.rights, rights)) missed = "access_changed";
      status.lastEventId = message.id;
      covered = message.covered;
      rights = message.rights ?? rights;
    }
    since = 0;
    status.behindSeconds = message.behindSeconds;
    try {
      if (missed && type !== "reset") reportEvent("reset", { reason: missed });
      reportState(message, cause);
    } finally {
      reportEvent(type === "change" && sharing.merges && !wants(message.data) ? "state" : type, message.data);
    }
  };

  /** Tells all tabs how the stream's state has changed, and which event has changed it. @type {Publish} */
  const publish = (changes, type, data, cause) => {
    if (role !== LEADING) return; // a callback has closed the connection
    const message = { ...latest, ...changes, before: latest.id, type, data };
    channel?.postMessage(message);
    receive(message, cause);
  };

  // ---- leading ----

  const heard = () => {
    heardAt = host.Date.now();
    asked = false;
  };

  /** Calls `use` with the entries of all tabs, at once if this tab is alone. @param {(entries: string[]) => void} use */
  const withWanted = async (use) => {
    /** @type {LockManagerSnapshot} */
    const { held = [] } = channel && sharing.merges ? await locks.query().catch(() => ({})) : {};
    use([
      ...wanted,
      ...held.flatMap((lock) => (lock.name?.startsWith(name + "[") ? JSON.parse(lock.name.slice(name.length)) : [])),
    ]);
  };

  // After a refusal, the next tab tries, because its credential may be valid.
  const retry = () => (latest.refusal && channel ? become(FOLLOWING) : open());

  const [start, open, widen, reopen, disconnect] =
    createConnection(host, options, sharing, () => latest, publish, heard, withWanted, retry);

  /** @param {Question} question */
  const answer = (question) => {
    publish();
    if (role === LEADING) widen(question);
  };

  // ---- following ----

  // A tab without a position waits longer, because the others would miss events if it took over.
  const expectAnswer = () => {
    if (asked) return;
    asked = true;
    clearTimeout(watchTimer);
    watchTimer = setTimeout(watch, status.lastEventId ? ANSWER_MS : 2 * ANSWER_MS);
  };

  const ask = () => {
    /** @type {Question} */
    const question = { type: "ask", wanted, since, url: !status.lastEventId && typeof sharing.url !== "function" && sharing.url };
    if (role === LEADING) answer(question);
    if (role !== FOLLOWING) return;
    channel?.postMessage(question);
    expectAnswer();
  };

  /** @param {MessageEvent<Message | Question>} event */
  const hear = ({ data: message }) => {
    if (message.type === "ask") return role === LEADING ? answer(message) : role === FOLLOWING && expectAnswer();
    // A lower term is from a leader that was replaced and does not know it yet.
    if (role !== FOLLOWING || message.term < latest.term) return;
    heard();
    receive(message);
  };

  // ---- roles ----

  /** @param {boolean} [steal] */
  const campaign = (steal) => {
    candidacy?.abort();
    const mine = (candidacy = new AbortController());
    locks
      .request(name, steal ? { steal } : { signal: mine.signal }, () => {
        if (mine !== candidacy) return;
        queueMicrotask(() => mine === candidacy && become(LEADING)); // an application's exception must not free the lock
        return new Promise((resolve) => (release = resolve));
      })
      // Another tab has taken the lock, or locks are forbidden here.
      .catch((error) => mine === candidacy && become(error.name === "AbortError" ? FOLLOWING : LEADING));
  };

  /**
   * Entries count only when their lock is held, and the former lock goes only then. So no leader overlooks one.
   * @param {string[]} entries
   */
  const list = (entries) => {
    listed = entries;
    wanted = wanted.filter((entry) => entries.includes(entry));
    if (role === CLOSED || role === ASLEEP) return;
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
    if (channel && sharing.merges) locks.request(name + JSON.stringify(entries), { mode: "shared" }, onListed).catch(onListed);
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
    } else if (!waitMs) {
      if (role === LEADING) reopen();
      else ask();
    }
  };

  /** @param {number} next */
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
      since = host.Date.now();
      if (share && locks && host.BroadcastChannel) (channel = new host.BroadcastChannel(name)).onmessage = hear;
      judgeLive();
      list(listed);
    } else if (role === FOLLOWING) {
      campaign();
      ask();
    } else if (role === LEADING) {
      latest = { ...latest, ...interrupted(latest), term: Math.max(host.Date.now(), latest.term + 1), triedAt: 0 };
      watch();
      start(since);
      if (channel) publish(); // some tabs may be waiting for an answer
    } else {
      leave = void leave?.();
      channel = void channel?.close();
      stopReports(role === CLOSED);
    }
  };

  // ---- the page's life cycle ----

  const sleep = () => become(ASLEEP);

  /**
   * A user who comes back does not wait for a backoff, or for a leader that has stopped without an event.
   * @param {Event} event
   */
  const wake = ({ type }) => {
    if (type === "visibilitychange" && host.document?.hidden) return;
    if (role === ASLEEP) return become(JOINING);
    if (type === "pageshow") return; // also follows the first load
    if (status.state !== "open") {
      since = host.Date.now();
      judgeLive(); // starts the timer of a page that was prerendered
    }
    if (role === LEADING) watch();
    ask();
  };

  /** @param {"addEventListener" | "removeEventListener"} method */
  const observe = (method) => {
    host[method]?.("pagehide", sleep);
    host[method]?.("pageshow", wake);
    host.document?.[method]("freeze", sleep);
    host.document?.[method]("resume", wake);
    host.document?.[method]("visibilitychange", wake);
  };

  status.close = () => {
    become(CLOSED);
    observe("removeEventListener");
  };
  if (status.lastEventId) setTimeout(reportEvent); // a given position makes the stream ready
  observe("addEventListener");
  become(JOINING);

  return [list, (entry) => status.lastEventId && wanted.includes(entry) && covers(covered, entry)];
}

/**
 * The options are described in rowbell.d.ts.
 * @param {StreamUrl} url @param {Options} options @param {Host} host
 * @param {(filter: ReturnType<typeof joinTabs>) => void} [withFilter] is for rows.js, whose subjects change
 * @returns {Connection}
 */
export function connect(url, options = {}, host = globalThis.location && globalThis, withFilter) {
  /** @type {Status} */
  const status = { ready: Promise.resolve(), state: "connecting", lastEventId: "", behindSeconds: 0, isLive: true, close() {} };
  // On a server, do nothing. The state is the browser's first state, so that hydration matches.
  if (!host?.EventSource) return status;

  if (typeof url !== "function") url = new URL(url, baseOf(host)).href; // an invalid URL throws before anything has started
  const filter = joinTabs(host, options, sharingOf(url, options, withFilter), status);
  withFilter?.(filter);
  // The application gets a view, because a store such as Immer's freezes what it is given.
  return /** @type {Status} */ (/** @type {unknown} */ ({ __proto__: status, ready: status.ready, close: status.close }));
}
