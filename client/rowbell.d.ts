/** A query key as in TanStack Query: compared by value and matched by prefix. */
export type QueryKey = readonly unknown[];

/**
 * Which queries read a table. A function gets the key of the row that changed, or "" for the whole collection, and must
 * then return keys that cover every row. `rowbell generate client` writes such a map.
 */
export type KeysByTable = Readonly<Record<string, readonly QueryKey[] | ((key: string) => readonly QueryKey[])>>;

export interface Change {
  /** The name under which the table is published. */
  readonly table: string;
  /** The primary key as a URL path renders it (see rowKey). Empty: the whole collection changed. */
  readonly key: string;
  /** A hint. Always refetch, and treat a 404 as a deleted row. */
  readonly op: "create" | "update" | "delete";
}

/** The gateway's reasons, and two of this library: `position_unknown` (the connection ended before it said where it
 *  began) and `tab_missed` (this tab slept while another one received, or has joined it with another `lastEventId`). */
export type ResetReason =
  | "history_expired"
  | "id_unreadable"
  | "id_ahead"
  | "replay_limit"
  | "stream_rewound"
  | "stream_damaged"
  | "access_changed"
  | "position_unknown"
  | "tab_missed"
  | (string & {});

export interface Options {
  /** Only changes of these tables, at most 64. Default: all that the subscriber may see. */
  tables?: readonly string[];
  /**
   * Changes of these rows ("posts/p1"), in addition to `tables`; at most 64 together. If both lists are empty, there is
   * no filter. For rows that come and go, use "rowbell/rows".
   */
  subjects?: readonly string[];
  /** Resumes after this position. Default: starts with new events. */
  lastEventId?: string;
  /** Which queries read which table. */
  keysByTable?: KeysByTable;
  /** Called with the queries to fetch again, each once, at most every `coalesceMs`. */
  invalidate?(queryKeys: QueryKey[]): void;
  /** Called when everything on display must be fetched again; after a random part of `spreadMs`. */
  invalidateAll?(reason: ResetReason): void;
  /** Called at once for every change. */
  onChange?(change: Change, lastEventId: string): void;
  /** Called at once for every reset. */
  onReset?(reason: ResetReason, lastEventId: string): void;
  /** Called once, when the position is known: the stream covers all later changes. */
  onReady?(): void;
  onState?(state: State): void;
  /** Called when the state becomes "unauthorized", and when the reason changes. Retries continue until close(). */
  onError?(error: RowbellError): void;
  /**
   * Called when `behindSeconds` changes: about once per heartbeat while the stream is over 30 s behind the database, and
   * with 0 when it has caught up. Meanwhile the page may be stale. The changes still arrive, and `state` stays "open".
   */
  onBehind?(seconds: number): void;
  /**
   * Called with false when the page may be out of date: there has been no stream for 6 s, access is refused, or the
   * stream is behind. Called with true when that is over.
   */
  onLive?(isLive: boolean): void;
  /** Called for every message, heartbeats included. */
  onPosition?(lastEventId: string): void;
  /** Sends cookies to another origin. Another port is another origin. */
  withCredentials?: boolean;
  /**
   * Tabs of one origin with the same name and URL share a connection, and each gets only its own tables and subjects.
   * If the URL is a function or has other parameters, such as a ticket, tabs with the same name, tables and subjects
   * share one. Put the identity of the user or tenant in the name when a cookie decides what the stream shows.
   * false: a connection of its own. Default: the URL; false when the URL is a function.
   */
  share?: string | false;
  /** How long changes are collected before `invalidate` is called. Default 250. */
  coalesceMs?: number;
  /** The maximum random delay before `invalidateAll`. Default 5000. */
  spreadMs?: number;
  /** Reconnect after this much silence. A gateway pings at least every 4 s. Default 20000. */
  silenceMs?: number;
}

/** "open" begins with a connection's first event. "unauthorized" lasts until then. Outages are "connecting". */
export type State = "connecting" | "open" | "unauthorized";

export interface RowbellError extends Error {
  /** The URL function failed (see `cause`), the gateway answered 401 or 403, or CORS blocked the response. */
  readonly reason: "ticket" | "unauthenticated" | "forbidden" | "cors";
}

/** An absolute or relative URL, or a function that returns one for each connection, for example with a new ticket. */
export type StreamUrl = string | (() => string | Promise<string>);

export interface Connection {
  /** Resolves when the stream covers all later changes. Rejects with a RowbellError if access is refused before that. */
  readonly ready: Promise<void>;
  readonly state: State;
  /** The last position; "" before the first. */
  readonly lastEventId: string;
  /** How far the stream is behind the database, as the gateway has last said. 0 unless that is over 30 s. */
  readonly behindSeconds: number;
  /** The last argument of `onLive`; true before the first. */
  readonly isLive: boolean;
  close(): void;
}

/**
 * Follows the stream at `url` until close(). On a server it does nothing, and `ready` is already resolved. To connect
 * outside a browser, pass a `host` that has EventSource.
 */
export function connect(url: StreamUrl, options?: Options, host?: typeof globalThis): Connection;

/**
 * Returns a function to call whenever data may have changed. `load` fetches and shows the data, and returns a promise.
 * One load runs at a time, and loads begin at least 200 ms apart. If calls come meanwhile, one more load follows, with
 * the arguments of the last call.
 *
 * If `load` fails, the error goes to `reportError`. The load is repeated at the next call, or after a delay that grows
 * to 30 s. A load is never cancelled, so give its request a timeout.
 */
export function refresher<Args extends unknown[]>(
  load: (...args: Args) => unknown,
  host?: typeof globalThis,
): (...args: Args) => void;

/** True if the gateway accepts this as a subject: a table's name, a slash, and a key as rowKey() makes it. */
export function isSubject(subject: string): boolean;

/** The key of a row as the stream writes it: each part percent-encoded (RFC 3986), joined by "/". */
export function rowKey(...parts: (string | number | bigint | boolean)[]): string;
