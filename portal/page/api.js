// Requests to the portal's API. The token is sent in a header, and never in a URL or a cookie.

const TIMEOUT_MS = 30_000;

/** A failure in a customer's words. */
export class Problem extends Error {
  /** @param {string} message @param {{ status?: number, field?: string }} about `field` names the input at fault */
  constructor(message, { status, field } = {}) {
    super(message);
    this.status = status;
    this.field = field;
  }
}

let token = "";
let requests = new AbortController();

/**
 * The Idempotency-Key of each POST whose outcome is unknown. If the customer tries it again, it acts only once.
 * @type {Map<string, string>}
 */
const unanswered = new Map();

/** A second test or retry does no harm, and the repeated answer would tell of one that may have failed long ago. */
const ALWAYS_NEW = /\/(test|retry)$/;

/** Makes the next POSTs new requests, also if they look like one whose answer was lost. */
export const forgetUnanswered = () => unanswered.clear();

/** @param {string} next */
export function setToken(next) {
  token = next;
}

/** Ends all requests with an AbortError, so that no late answer reaches the screen of the next customer. */
export function abortRequests() {
  requests.abort();
  requests = new AbortController();
  forgetUnanswered();
}

/** @param {unknown} error */
export const isAborted = (error) => error instanceof DOMException && error.name === "AbortError";

/** Returns a path of the API, which after a # is also an address of the page. @param {string} id */
export const endpointPath = (id) => `/endpoints/${encodeURIComponent(id)}`;

/** Appends the parameters that have a value. @param {string} path @param {Record<string, ?string>} parameters */
export function withQuery(path, parameters) {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries(parameters)) if (value) query.set(name, value);
  return query.size > 0 ? `${path}?${query}` : path;
}

/**
 * Returns the page's address with other parameters, at the start of its list.
 * @param {Record<string, ?string>} changes
 */
export function changedAddress(changes) {
  const [path, query] = location.hash.slice(1).split("?");
  return withQuery(path, { ...Object.fromEntries(new URLSearchParams(query)), cursor: null, test: null, ...changes });
}

/** @param {Response} response @param {?{ detail?: string, field?: string }} answer null if it is a proxy's own page */
function problemOf({ status, headers }, answer) {
  const seconds = Number(headers.get("retry-after"));
  const wait = status === 429 && seconds > 60 ? ` You can try again in ${Math.ceil(seconds / 60)} minutes.` : "";
  const detail = answer?.detail ?? "The service is not available. Please try again.";
  return new Problem(detail + wait, { status, field: answer?.field });
}

/**
 * Returns the JSON of the answer, or throws a Problem. If the token is refused, the window also gets "token-refused".
 * @param {string} method @param {string} path @param {object} [input] @param {string} bearer
 */
export async function request(method, path, input, bearer = token) {
  const { signal } = requests;
  const body = input && JSON.stringify(input);
  const intent = `${method} ${path} ${body}`;
  const headers = new Headers({ authorization: `Bearer ${encodeURIComponent(bearer)}` });
  if (body) headers.set("content-type", "application/json");
  if (method === "POST" && !ALWAYS_NEW.test(path)) {
    const key = unanswered.get(intent) ?? crypto.getRandomValues(new Uint32Array(4)).join("-"); // randomUUID needs HTTPS
    unanswered.set(intent, key);
    headers.set("idempotency-key", key);
  }

  const response = await fetch(`api/v1${path}`, {
    method, headers, body, credentials: "omit", signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]),
  }).catch(() => null);
  const answer = await response?.json().catch(() => null);
  signal.throwIfAborted();
  if (!response) throw new Problem("The service did not answer. Check your connection, and try again.");
  if (response.status === 204 || (response.ok && answer)) {
    unanswered.delete(intent);
    return answer;
  }
  if (response.status === 401 && bearer === token) dispatchEvent(new Event("token-refused"));
  throw problemOf(response, answer);
}
