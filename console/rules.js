// The names of states and classes, each with its colour, the kinds of subscription, their forms and their findings.
// generated from common/rules
const eventStates = {
  "pending": "busy", "retrying": "warn", "poisoned": "bad", "cancelled": "", "fanned-out": "good",
};
const jobStates = {
  "ready": "busy", "running": "busy", "waiting": "warn", "held": "warn", "poisoned": "bad", "cancelled": "",
};
const attemptClasses = {
  "delivered": "good", "dns": "warn", "connect": "warn", "tls": "warn", "timeout": "warn", "http_4xx": "bad",
  "http_5xx": "warn", "rejected": "bad", "lost": "warn", "egress_denied": "bad", "condition": "bad", "aborted": "",
  "failed": "warn", "superseded": "", "expired": "", "left": "", "erased": "",
};
// end

// generated from common/rules/kinds.def
const kinds = new Map([
  ["webhook", { repairs: true, replays: true }],
  ["index", { repairs: true, replays: false }],
  ["broker", { repairs: true, replays: true }],
  ["sse", { repairs: false, replays: false }],
  ["worker", { repairs: true, replays: true }],
  ["pull", { repairs: true, replays: true }],
  ["builder", { repairs: true, replays: false }],
  ["tracker", { repairs: true, replays: false }],
]);
// end

// generated from common/rules/brokers.def: console
const brokers = [
  { name: "kafka", title: "Kafka", scheme: "kafka", tlsScheme: "kafkas", port: 9092 },
  { name: "nats", title: "NATS", scheme: "nats", tlsScheme: "tls", port: 4222 },
  { name: "redis", title: "Redis", scheme: "redis", tlsScheme: "rediss", port: 6379 },
  { name: "rabbitmq", title: "RabbitMQ", scheme: "amqp", tlsScheme: "amqps", port: 5672 },
  { name: "sqs", title: "SQS", scheme: "http", tlsScheme: "https", port: 80 },
];
// end

// generated from common/rules/findings.def: subscriptions
const findingsOfSubscriptions = new Set([
  "backlog", "failing", "replicas are unknown", "disabled", "waits for its rate",
  "customer has paused", "keeps old events", "poisoned", "backfill is stuck", "condition put aside",
  "condition cannot match", "type never arrives", "values are not read", "template cannot send deletes", "tombstones hit other rows",
  "column is not included", "table has no scope", "scopes of two kinds", "column is not watched", "copy is out of date",
  "secret has blanks", "index is not read", "index cannot work", "owner is gone",
]);
// end

// The fields of the forms. Each name is a flag.
// generated from common/rules/options.def: forms
const formFields = {
  webhook: [
    { name: "url", key: "url", holds: "text", required: true, label: "URL", example: "https://example.com/hooks" },
    { name: "type", key: "types", holds: "patterns", required: true, label: "Event types", example: "posts.*, order.paid" },
    { name: "scope", key: "scope", holds: "text", label: "Scope", hint: "If empty, it gets the events of all tenants." },
    { name: "condition", key: "condition", holds: "text", label: "Condition", example: '$.plan == "pro"' },
    { name: "ordered", key: "ordered", holds: "boolean", label: "Keep the order of each subject" },
    { name: "retry", key: "retry", holds: "delays", label: "Retry delays", example: "5s,5m,30m,…" },
    { name: "deadline", key: "deadline_ms", holds: "duration", label: "Request deadline", example: "20s" },
    { name: "max-in-flight", key: "max_in_flight", holds: "integer", label: "Concurrent requests", example: "adaptive" },
    { name: "rate", key: "rate", holds: "rate", label: "Requests per second", example: "no limit" },
    { name: "batch-size", key: "batch_size", holds: "integer", label: "Events in a batch", example: "no batches" },
    { name: "signature", key: "signature", holds: "text", label: "Signature style", example: "standard (default)", choices: ["standard", "timestamp", "body", "secret"] },
    { name: "allow-http", key: "allow_http", holds: "boolean", label: "Allow an http: URL" },
    { name: "keep-answers", key: "keep_answers", holds: "boolean", label: "Keep answers that may quote row values" },
    { name: "signature-header", key: "signature_header", holds: "text", label: "Signature header", example: "that of the style" },
    { name: "id-header", key: "id_header", holds: "text", label: "Id header", example: "webhook-id" },
    { name: "timestamp-header", key: "timestamp_header", holds: "text", label: "Timestamp header", example: "webhook-timestamp" },
    { name: "type-header", key: "type_header", holds: "text", label: "Type header", example: "none" },
    { name: "signature-digest", key: "signature_digest", holds: "text", label: "Digest", example: "sha256 (default)", choices: ["sha1", "sha256", "sha512"] },
    { name: "signature-encoding", key: "signature_encoding", holds: "text", label: "Encoding", example: "that of the style", choices: ["hex", "base64"] },
    { name: "signature-prefix", key: "signature_prefix", holds: "text", label: "Prefix", example: "that of the style", hint: "Type '' for no prefix." },
    { name: "signature-content", key: "signature_content", holds: "text", label: "Signed content", example: "that of the style", hint: "Such as v0:{timestamp}:{body}." },
    { name: "timestamp-format", key: "timestamp_format", holds: "text", label: "Timestamp format", example: "seconds (default)", choices: ["seconds", "milliseconds", "iso8601"] },
    { name: "standard-headers", key: "standard_headers", holds: "boolean", label: "Also send the standard headers" },
    { name: "secret-url", key: "secret_url", holds: "boolean", label: "The URL is a secret: hide its path" },
    { name: "body", key: "body", holds: "template", label: "Body template", example: '{"text": "{{type}} of {{subject|slack}}"}', hint: "JSON with placeholders. If empty, the usual body is sent." },
  ],
  broker: [
    { name: "url", key: "url", holds: "text", required: true, label: "URL" },
    { name: "type", key: "types", holds: "patterns", required: true, label: "Event types", example: "posts.*, order.paid" },
    { name: "scope", key: "scope", holds: "text", label: "Scope", hint: "If empty, it gets the events of all tenants." },
    { name: "condition", key: "condition", holds: "text", label: "Condition", example: '$.plan == "pro"' },
    { name: "rate", key: "rate", holds: "rate", label: "Messages per second", example: "no limit" },
    { name: "allow-http", key: "allow_http", holds: "boolean", label: "Allow an http: URL" },
    { name: "topic", key: "topic", holds: "text", label: "Topic", example: "rowbell.{table}" },
    { name: "key", key: "key", holds: "text", label: "Key", example: "{scope}", hint: "It has the placeholders of a topic. If empty, the key is the subject." },
    { name: "format", key: "format", holds: "text", label: "Format", example: "rowbell (default)", choices: ["rowbell", "cloudevents", "supabase", "hasura", "template", "debezium"] },
    { name: "id-header", key: "id_header", holds: "text", label: "Id header", example: "none" },
    { name: "type-header", key: "type_header", holds: "text", label: "Type header", example: "none" },
    { name: "body", key: "body", holds: "template", label: "Body template", example: '{"text": "{{type}} of {{subject|slack}}"}', hint: "JSON with placeholders. If empty, the usual body is sent." },
    { name: "exchange", key: "exchange", holds: "text", label: "Exchange", example: "amq.topic", hint: "Only for RabbitMQ. If empty, the topic names a queue." },
    { name: "drop-unrouted", key: "drop_unrouted", holds: "boolean", label: "Drop messages that no RabbitMQ queue is bound for" },
  ],
};
// end

/**
 * What an operator can do with a kind (common/rules/kinds.h). For a kind of a newer release, the database decides.
 * @param {string} name
 */
const kindOf = (name) => kinds.get(name) ?? { repairs: true, replays: true };

export { attemptClasses, brokers, eventStates, findingsOfSubscriptions, formFields, jobStates, kindOf };
