// The adapter for TanStack Query: a stream that invalidates the queries of a QueryClient.
import { connect } from "./rowbell.js";

/** @typedef {import("./tanstack.js").QueryInvalidator} QueryInvalidator */
/** @typedef {import("./rowbell.js").QueryKey} QueryKey */

// By QueryClient, because React makes new options on every render.
const invalidators = new WeakMap();

const isIdle = (query) => query.state.fetchStatus === "idle";

/**
 * Returns a function that invalidates queries, each as soon as it is not fetching. That is the rule of refresher(), but
 * here the cache starts the fetches and repeats failed ones, so only the cache knows what is in flight.
 *
 * invalidateQueries() alone fails during a fetch. If the query has data, it cancels the fetch, so on a busy table no
 * fetch ends. Otherwise it joins the fetch, whose older answer then counts as fresh.
 * @param {QueryInvalidator} queryClient
 */
function invalidatorFor(queryClient) {
  const outdated = new WeakSet(); // the queries whose fetch in flight may miss a change

  const invalidate = (queries) => {
    const idle = new Set(queries.filter(isIdle));
    for (const query of queries) if (!idle.has(query)) outdated.add(query);
    if (idle.size) queryClient.invalidateQueries({ predicate: (query) => idle.has(query) });
  };

  // Data from a server may enter the cache after the change that outdates it, as when a router has prefetched it.
  const cache = queryClient.getQueryCache();
  const newest = new WeakMap(cache.findAll().map((query) => [query, query.state.dataUpdatedAt]));
  const isHydrated = ({ type, action, query }) => {
    const before = newest.get(query) ?? 0;
    newest.set(query, query.state.dataUpdatedAt);
    // A cancelled fetch sets the state too, but to none that is newer.
    return (type === "added" || action?.type === "setState") && query.state.dataUpdatedAt > before;
  };

  // hydrate() hands a server's promise to fetch(). The cache's events do not tell that from a new request.
  const noticePromises = (query) => {
    const { fetch } = query;
    query.fetch = (options, fetchOptions) => {
      if (fetchOptions?.initialPromise) outdated.add(query);
      return fetch.call(query, options, fetchOptions);
    };
  };
  cache.findAll().forEach(noticePromises);

  cache.subscribe((event) => {
    const { query } = event;
    if (event.type === "added") noticePromises(query);
    if (isHydrated(event)) outdated.add(query);
    if (isIdle(query)) {
      // In a microtask, because the cache is still finishing the fetch.
      if (outdated.delete(query)) queueMicrotask(() => invalidate([query]));
    } else if (query.state.isInvalidated && query.state.fetchMeta?.fetchMore) {
      outdated.add(query); // fetchNextPage() cancels a refetch, and its one page makes all pages count as fresh
    }
  });
  return invalidate;
}

/** @param {QueryInvalidator} queryClient @param {{queryKey?: QueryKey}[]} filters */
function invalidateMatching(queryClient, filters) {
  const cache = queryClient.getQueryCache?.();
  if (!cache) return filters.forEach((filter) => queryClient.invalidateQueries(filter));
  if (!invalidators.has(queryClient)) invalidators.set(queryClient, invalidatorFor(queryClient));
  invalidators.get(queryClient)(filters.flatMap((filter) => cache.findAll(filter)));
}

export const queryClientOptions = (queryClient, options = {}) => ({
  ...options,
  invalidate(queryKeys) {
    invalidateMatching(queryClient, queryKeys.map((queryKey) => ({ queryKey })));
  },
  invalidateAll() {
    invalidateMatching(queryClient, [{}]);
  },
  // Data that was fetched before the stream started may already be stale.
  onReady() {
    invalidateMatching(queryClient, [{}]);
    options.onReady?.();
  },
});

export const connectQueryClient = (queryClient, url, options, host) =>
  connect(url, queryClientOptions(queryClient, options), host);
