// tracing.js: all that the package does with OpenTelemetry's API, which is optional (docs/operations/following.md).

/** @import { Span } from "@opentelemetry/api" */
/** @import { Job } from "./worker.js" */
/** @typedef {typeof import("@opentelemetry/api")} Api */

/** @type {Promise<Api | undefined> | undefined} */
let loading;

async function load() {
  try {
    return await import("@opentelemetry/api");
  } catch {
    return undefined;
  }
}

/**
 * Returns the API if the application has it, and has started an SDK. Many have it only through another package, and
 * their fetches must not pay for traces.
 * @returns {Promise<Api | undefined>}
 */
export async function tracingApi() {
  const api = await (loading ??= load());
  /** @type {any} the API's proxy, which has no tracer until an SDK registers */
  const provider = api?.trace.getTracerProvider();
  return provider?.getDelegateTracer && !provider.getDelegateTracer("rowbell") ? undefined : api;
}

/** The traceparent of the active span, whatever propagators the application has chosen. @returns {Promise<string | undefined>} */
export async function presentTraceparent() {
  const api = await (loading ??= load());
  const span = api?.trace.getActiveSpan()?.spanContext();
  if (!span || !api?.trace.isSpanContextValid(span)) return undefined;
  return `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, "0")}`;
}

/**
 * Runs `work` inside a span of the job, by the semantic conventions for messaging.
 * @type {(api: Api, subscription: string, job: Job, traceparent: string | null, work: (span: Span) => Promise<void>) => Promise<void>}
 */
export function inSpanOfJob(api, subscription, job, traceparent, work) {
  const [, traceId, spanId, flags] = traceparent?.split("-") ?? [];
  const writer = traceparent ? { traceId, spanId, traceFlags: parseInt(flags, 16), isRemote: true } : undefined;
  const attributes = {
    "messaging.system": "rowbell",
    "messaging.operation.name": "process",
    "messaging.operation.type": "process",
    "messaging.destination.name": subscription,
    "messaging.message.id": job.id,
    "rowbell.event.type": job.type,
    "rowbell.attempt": job.attempt,
  };
  const options = { kind: api.SpanKind.CONSUMER, attributes, links: writer ? [{ context: writer }] : [] };
  // The active context is that of whatever has woken the worker, such as another job.
  const parent = writer ? api.trace.setSpanContext(api.ROOT_CONTEXT, writer) : api.ROOT_CONTEXT;
  return api.trace.getTracer("rowbell").startActiveSpan(`process ${subscription}`, options, parent, (span) => work(span).finally(() => span.end()));
}

/** The message is left out, because it may quote row values. @type {(api: Api, span: Span, error: Error | undefined) => void} */
export function markFailed(api, span, error) {
  span.setAttribute("error.type", error?.constructor?.name || "_OTHER").setStatus({ code: api.SpanStatusCode.ERROR });
}
