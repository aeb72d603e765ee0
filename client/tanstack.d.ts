import type { Connection, Options, QueryKey, StreamUrl } from "./rowbell.js";

/** The part of TanStack Query's QueryClient (v4 and v5) that the adapter uses. */
export interface QueryInvalidator {
  invalidateQueries(filters?: { queryKey?: QueryKey }): Promise<void>;
  /** Shows which queries are fetching. A wrapper without it can lose a change that arrives during a fetch. */
  getQueryCache?(): unknown;
}

export type QueryOptions = Omit<Options, "invalidate" | "invalidateAll">;

/**
 * Options for connect() or useRowbell() that invalidate the queries of a QueryClient. All queries are also invalidated
 * when the stream becomes ready, because they may be stale. To avoid that refetch, await `ready` before the first query.
 * A query that is fetching is invalidated when that fetch has ended. Data that is hydrated later is invalidated too,
 * unless it equals the fresh data in the cache.
 */
export function queryClientOptions(queryClient: QueryInvalidator, options?: QueryOptions): Options;

/** connect() with queryClientOptions(). */
export function connectQueryClient(
  queryClient: QueryInvalidator,
  url: StreamUrl,
  options?: QueryOptions,
  host?: typeof globalThis,
): Connection;
