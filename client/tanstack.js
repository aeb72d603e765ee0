// The adapter for TanStack Query: a stream that invalidates the queries of a QueryClient.
import { connect } from "./rowbell.js";

export const queryClientOptions = (queryClient, options = {}) => ({
  ...options,
  invalidate(queryKeys) {
    for (const queryKey of queryKeys) queryClient.invalidateQueries({ queryKey });
  },
  invalidateAll() {
    queryClient.invalidateQueries();
  },
  // Data that was fetched before the stream started may already be stale.
  onReady() {
    queryClient.invalidateQueries();
    options.onReady?.();
  },
});

export const connectQueryClient = (queryClient, url, options, host) =>
  connect(url, queryClientOptions(queryClient, options), host);
