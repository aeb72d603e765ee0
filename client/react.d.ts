import type { Options, RowbellError, State, StreamUrl } from "./rowbell.js";
import type { RefetchReason, Rows } from "./rows.js";

/**
 * Follows the stream while the component is mounted and `url` is not null. It reconnects when a string URL or an option
 * value changes. Callbacks, a URL function and `keysByTable` can change on every render without a reconnect, so put the
 * user's identity in `share`.
 */
export function useRowbell(
  url: StreamUrl | null | undefined,
  options?: Options,
): { readonly state: State; readonly error?: RowbellError; readonly behindSeconds: number; readonly isLive: boolean };

/**
 * Watches a row while the component is mounted and `subject` is not null. `refetch` can change on every render. If it
 * returns a promise, the next call waits for it, even if `subject` has changed.
 */
export function useRow(rows: Rows, subject: string | null | undefined, refetch: (reason: RefetchReason) => void): void;
