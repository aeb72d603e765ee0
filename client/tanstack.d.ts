import type { Connection, Options, QueryKey, StreamUrl } from "./rowbell.js";

/** The part of TanStack Query's QueryClient (v4 and v5) that the adapter uses. */
export interface QueryInvalidator {
  invalidateQueries(filters?: { queryKey?: QueryKey }): Promise<void>;
}

export type QueryOptions = Omit<Options, "invalidate" | "invalidateAll">;

/**
 * Options for connect() or useRowbell() that invalidate the queries of a QueryClient. All queries are also invalidated
 * when the stream becomes ready, because they may be stale. To avoid that refetch, await `ready` before the first query.
 */
export function queryClientOptions(queryClient: QueryInvalidator, options?: QueryOptions): Options;

/** connect() with queryClientOptions(). */
export function connectQueryClient(
  queryClient: QueryInvalidator,
  url: StreamUrl,
  options?: QueryOptions,
  host?: typeof globalThis,
): Connection;
