import type { Options, ResetReason } from "./rowbell.js";

export type RefetchReason = "subject_added" | "changed" | ResetReason;

export type RowsOptions = Pick<
  Options,
  "withCredentials" | "coalesceMs" | "spreadMs" | "silenceMs" | "onState" | "onError" | "onBehind" | "onLive"
> & {
  /** Tabs of one origin with the same name, such as the user's id, share a connection. Default: false, no sharing. */
  share?: string | false;
};

export interface Rows {
  /**
   * Follows a row, such as `posts/${rowKey(id)}`, until the returned function is called. `refetch` is first called with
   * "subject_added", when the stream covers all later changes. Then it is called after changes and resets. Throws if
   * the subject is invalid. If the page is not live, one more call with "subject_added" comes first.
   *
   * `refetch` runs in a refresher(): if it returns a promise, the next call waits for it. A failed call is repeated.
   */
  watch(subject: string, refetch: (reason: RefetchReason) => void): () => void;
  /** Ends all current watches and the connection. */
  close(): void;
}

/**
 * Follows all watched rows over one connection, which is open only while a row is watched. A URL function is called
 * for each connection, and gets the subjects of all tabs that share it, so that it can fetch a ticket for them. On a
 * server it does nothing.
 */
export function connectRows(
  url: string | ((subjects: readonly string[]) => string | Promise<string>),
  options?: RowsOptions,
  host?: typeof globalThis,
): Rows;
