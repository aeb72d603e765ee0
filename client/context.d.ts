import type { PoolClient } from "pg";

/**
 * Gives the later events of the client's open transaction a context, such as `{ actor: "ann" }`, and a trace. What it
 * leaves out stays as it was. It rejects if no transaction is open, or if the context is over 2,048 bytes of JSON.
 * @param traceparent Default: that of OpenTelemetry's active span, if there is one. An invalid one is dropped.
 */
export function setContext(client: Pick<PoolClient, "query">, values?: object | null, traceparent?: string): Promise<void>;
