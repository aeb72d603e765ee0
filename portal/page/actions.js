// What a customer can do to an endpoint, apart from editing it and sending its events again.
import { Problem, endpointPath, request, withQuery } from "./api.js";
import { typesMatching } from "./catalog.js";
import { choiceOf, field, openDialog, select, toast } from "./controls.js";
import { make, snippet } from "./dom.js";
import { code, nameOf, notice, oldSecretEnd, paragraph } from "./parts.js";
import { showKey } from "./pull.js";

/** @import { Endpoint, EventType, List } from "./types.js" */

/** @param {Endpoint} endpoint */
function howToCheck({ signature, signature_header }) {
  if (signature === "secret") return ["We send it in the header ", code(signature_header), ", so compare the two."];
  if (signature !== "standard") return ["The signature is in the header ", code(signature_header), "."];
  return ["Any ", make("a", { href: "https://www.standardwebhooks.com/", target: "_blank" }, "Standard Webhooks"), " library can do that."];
}

/** @param {?string} secret null if the API repeats an answer that was lost @param {Endpoint} endpoint */
export function showSecret(secret, endpoint) {
  if (endpoint.kind === "pull") return showKey(secret, endpoint);
  openDialog("Your signing secret", secret
    ? [paragraph("Your server uses this secret to check that a request comes from us. ", ...howToCheck(endpoint)),
      snippet(secret), notice("warn", "Copy it now. It is shown only once."), oldSecretEnd(endpoint)]
    : notice("warn", "Your first try succeeded, but its answer with the secret was lost. Rotate the secret to get a new one."),
  { closeLabel: "Done" });
}

/** @param {Endpoint} endpoint */
export function rotateSecret(endpoint) {
  const { id, secrets_overlap } = endpoint, isPull = endpoint.kind === "pull";
  /** @param {FormData} values */
  async function action(values) {
    const { secret, old_secret_ends_at } =
      await request("POST", `${endpointPath(id)}/secret`, { grace_seconds: Number(values.get("grace_seconds")) });
    showSecret(secret, { ...endpoint, old_secret_ends_at });
  }
  openDialog(isPull ? "Rotate the key" : "Rotate the signing secret", !secrets_overlap ? [
    paragraph("You get a new secret, and the old one ends at once. Your server will refuse requests until it has the new one, ",
      "so pause the endpoint first. Its events wait meanwhile."),
  ] : [
    paragraph(isPull ? "You get a new key. Until the old one ends, both work, so your program can switch without a gap."
      : "You get a new secret. Until the old one ends, requests are signed with both, so your server can switch without a gap."),
    field(isPull ? "The old key ends" : "The old secret ends", select("grace_seconds",
      [["0", "Now, because it has leaked"], ["3600", "In 1 hour"], ["86400", "In 24 hours"], ["604800", "In 7 days"]], "86400")),
  ], { submit: { label: "Rotate", action } });
}

/**
 * The endpoint's view shows the result of the test that its address names.
 * @param {Endpoint} endpoint @param {string} [type] of which an example is sent
 */
export async function sendTest({ id }, type) {
  const { event_id } = await request("POST", `${endpointPath(id)}/test`, type ? { type } : undefined);
  location.hash = withQuery(endpointPath(id), { test: event_id });
}

/** @param {Endpoint} endpoint */
export async function sendExample({ id }) {
  /** @type {[List<EventType>, Endpoint]} */
  const [catalog, endpoint] = await Promise.all([request("GET", "/types"), request("GET", endpointPath(id))]);
  const types = typesMatching(catalog.data, endpoint.types).map((it) => it.type);
  if (types.length === 0) throw new Problem("None of this endpoint's event types has an example. Send a test instead.");
  openDialog("Send an example event", [
    paragraph("Your server gets an event of this type with made-up data. Its body has ",
      code('"test": true'), ", so that your server can tell it from a real one.", endpoint.kind === "webhook" && " It is tried once."),
    field("Event type", select("type", types.map(choiceOf))),
  ], { submit: { label: "Send", action: (values) => sendTest(endpoint, `${values.get("type")}`) } });
}

/** @param {Endpoint} endpoint @param {"active" | "paused"} state */
export async function setState({ id }, state) {
  await request("PATCH", endpointPath(id), { state });
  toast(state === "active" ? "The endpoint was resumed." : "The endpoint was paused.");
}

/** @param {Endpoint} endpoint */
export function remove({ id, url }) {
  async function action() {
    await request("DELETE", endpointPath(id)).catch((error) => {
      if (error.status !== 404) throw error; // an earlier try has removed it, but its answer was lost
    });
    location.hash = "/";
    toast("The endpoint was removed.");
  }
  openDialog("Remove this endpoint?",
    paragraph(code(nameOf(url, id)), " gets no more events, not even those that are waiting. This cannot be undone. ",
      "Its past events stay under Events, without their bodies and answers."),
    { submit: { label: "Remove", className: "danger", action } });
}
