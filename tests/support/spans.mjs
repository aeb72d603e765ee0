// Reads spans in OTLP's JSON encoding.

/**
 * @typedef {{ traceId: string, spanId: string, parentSpanId?: string, name: string, kind: number, start: bigint, end: bigint,
 *   failed: boolean, links: { traceId: string, spanId: string }[], attributes: Attributes, resource: Attributes }} Span
 * @typedef {Record<string, string | number>} Attributes
 */

/** @type {(list?: { key: string, value: any }[]) => Attributes} */
const attributesOf = (list = []) =>
  Object.fromEntries(list.map(({ key, value }) => [key, 'intValue' in value ? Number(value.intValue) : value.stringValue]));

/** Returns the spans of one request's body. @type {(body: string) => Span[]} */
export function spansOf(body) {
  return JSON.parse(body).resourceSpans.flatMap(({ resource, scopeSpans }) => scopeSpans.flatMap(({ spans }) => spans).map(span => ({
    ...span,
    start: BigInt(span.startTimeUnixNano),
    end: BigInt(span.endTimeUnixNano),
    failed: span.status?.code === 2,
    links: span.links ?? [],
    attributes: attributesOf(span.attributes),
    resource: attributesOf(resource.attributes),
  })));
}
