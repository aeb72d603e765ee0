// What the page reads of the API's answers (../openapi.json), and what a view is.
import type { Content } from "./dom.js";

export interface Session {
  customer: string;
  customer_id: string;
  rights: "view" | "manage";
  expires_at: string;
  types: string[];
  columns: string[];
  has_fixed_body: boolean;
  allow_pull: boolean;
  limits: { max_endpoints: number };
}

export interface Schema {
  type?: string | string[];
  const?: unknown;
  enum?: unknown[];
  examples?: unknown[];
  items?: Schema;
  description?: string;
  anyOf?: Schema[];
  oneOf?: Schema[];
  properties?: Record<string, Schema>;
}

export interface EventType {
  type: string;
  description: string | null;
  columns: string[];
  schema: Schema | null;
  example: unknown;
  body_schema: Schema | null;
  body_example: string | null;
}

export interface Endpoint {
  id: string;
  kind: "webhook" | "pull";
  url: string | null;
  last_poll_at: string | null;
  description: string | null;
  state: "active" | "paused" | "disabled";
  health: "healthy" | "failing" | "paused" | "disabled";
  types: string[];
  include: string[];
  condition: string | null;
  header_names: string[];
  ordered: boolean;
  batch_size: number | null;
  oauth_token_url: string | null;
  oauth_client_id: string | null;
  oauth_scope: string | null;
  oauth_audience: string | null;
  oauth_credentials: string | null;
  created_at: string;
  last_success_at: string | null;
  failing_since: string | null;
  failed_events: number;
  waiting: number;
  expired: number;
  expired_events: number;
  retry_after: string | null;
  expire_after_seconds: number | null;
  has_fixed_body: boolean;
  secrets_overlap: boolean;
  old_secret_ends_at: string | null;
  signature: "standard" | "timestamp" | "body" | "secret";
  signature_header: string;
}

export interface Attempt {
  id: string;
  event_id: string | null;
  type: string | null;
  subject: string | null;
  number: number;
  started_at: string;
  duration_ms: number | null;
  succeeded: boolean;
  status: number | null;
  message: string;
  delivery: "delivered" | "sending" | "waiting" | "held" | "failed" | "cancelled" | "expired";
  repeat: Delivery["repeat"];
  wait: Wait | null;
}

export interface Wait {
  reason: "sending" | "paused" | "disabled" | "order" | "retry_after" | "retry" | "pace" | "outage" | "queue" | "poll" | "leased";
  until: string | null;
}

export interface Delivery {
  endpoint_id: string;
  kind: Endpoint["kind"];
  removed: boolean;
  repeat: "waiting" | "failed" | "expired" | "cancelled" | null;
  url: string | null;
  state: "delivered" | "waiting" | "failed" | "expired" | "cancelled";
  wait: Wait | null;
}

export type DeliveryDetails = Delivery & Record<"body" | "body_note", string | null> & { attempts: Attempt[] };

export interface LoggedEvent<Its> {
  id: string;
  type: string;
  subject: string | null;
  timestamp: string;
  deliveries: Its[];
}

export type AttemptDetails = Attempt & Record<"url" | "body" | "body_note" | "answer" | "answer_note", string | null>;

export interface Step {
  since: string;
  until: string;
  succeeded: number;
  failed: number;
  exact: boolean;
}

export interface List<Item> {
  data: Item[];
  next_cursor?: string | null;
}

/** `id` and `query` come from the address, such as #/endpoints/ID?failed=true. */
export type View = (session: Session, id: string, query: Record<string, string>) => Promise<Content>;
