// The form that adds or changes an endpoint. Its fields have the names of the API's members, which checks them.
import { showSecret } from "./actions.js";
import { Problem, endpointPath, request } from "./api.js";
import { typesMatching } from "./catalog.js";
import { conditionFields } from "./condition.js";
import { checkbox, field, form, input, select, toast } from "./controls.js";
import { div, make, section, small } from "./dom.js";
import { code, heading, link, searchBox } from "./parts.js";

/** @import { Content } from "./dom.js" */
/** @import { Endpoint, EventType, List, Session, View } from "./types.js" */

const OAUTH_MEMBERS = ["oauth_token_url", "oauth_client_id", "oauth_scope", "oauth_audience", "oauth_credentials"];

/** @param {string} legend @param {string} hint @param {Content[]} content */
const group = (legend, hint, ...content) =>
  make("fieldset", { className: "field" }, make("legend", {}, legend), small(hint), content);

/** Fields that a pull endpoint lacks. @param {Content[]} content */
const ofWebhooks = (...content) => make("fieldset", { className: "stack requests" }, content);

/** @param {string} summary @param {unknown} isInUse @param {Content[]} content */
const folded = (summary, isInUse, ...content) =>
  make("details", { open: Boolean(isInUse) }, make("summary", {}, summary), div("stack", content));

/** @param {Session} session @param {EventType[]} catalog @param {string[]} chosen */
function typeChoices(session, catalog, chosen = []) {
  const descriptions = new Map(catalog.map((it) => [it.type, it.description]));
  const boxes = [...new Set([...session.types, ...descriptions.keys(), ...chosen])].sort().map((value) =>
    checkbox(code(value), { name: "types", value, checked: chosen.includes(value) },
      value.endsWith("*") ? "All such events, including future types" : descriptions.get(value)));
  return group("Events", "Choose what this endpoint gets.", searchBox("Search event types", boxes), div("choices", boxes));
}

/** @param {Session} session @param {string[]} chosen */
function columnChoices(session, chosen = []) {
  const boxes = [...new Set([...session.columns, ...chosen])].map((value) =>
    checkbox(code(value), { name: "include", value, checked: chosen.includes(value) }));
  return boxes.length > 0 &&
    group("Columns", "An event about a changed record has its key. It can also have the values of these columns.", div("actions", boxes));
}

/** The API never returns the values of headers, so the present ones have only their names. @param {string[]} names */
const headerFields = (names = []) => [
  field("Headers", make("textarea", { name: "headers", rows: 2, spellcheck: false, placeholder: "X-Api-Key: …" }),
    `One on each line. Their values are not shown again.${names.length > 0 ? " The present ones stay, unless you give them a new value." : ""}`),
  names.map((value) => checkbox(["Remove the header ", code(value)], { name: "remove_headers", value })),
];

/** @param {Partial<Endpoint>} it @param {Content} condition */
const advancedFields = (it, condition) => folded("Advanced",
  it.condition || it.header_names?.length || it.ordered || it.batch_size,
  condition,
  ofWebhooks(headerFields(it.header_names),
    field("Batch size", input("batch_size", it.batch_size, { type: "number", min: 1 }),
      "The most events in one request, whose body is then a JSON array. If it is empty, each event has its own request.")),
  checkbox("Deliver in order", { name: "ordered", checked: it.ordered },
    "An event waits until the earlier events of its subject, such as one record, are delivered."));

/** @param {Partial<Endpoint>} it */
const oauthFields = (it) => folded("OAuth2", it.oauth_token_url,
  field("Token URL", input("oauth_token_url", it.oauth_token_url, { type: "url" }),
    "We fetch an access token here with your client credentials. If it is empty, OAuth2 is off."),
  div("pair",
    field("Client ID", input("oauth_client_id", it.oauth_client_id)),
    field("Client secret", input("oauth_client_secret", "",
      { type: "password", autocomplete: "new-password", placeholder: it.oauth_token_url ? "Unchanged" : "" })),
    field("Scope", input("oauth_scope", it.oauth_scope)),
    field("Audience", input("oauth_audience", it.oauth_audience))),
  field("Send the credentials", select("oauth_credentials",
    [["", "In the Authorization header"], ["body", "In the request body"]], it.oauth_credentials)));

/** Says what a move to another server takes. @param {Partial<Endpoint>} it */
function urlHint({ signature, header_names, oauth_token_url }) {
  const hidden = [header_names?.length && "the headers", oauth_token_url && "the client secret"].filter(Boolean);
  return [
    signature === "secret" && "Requests carry your secret. If you change the host or the port, you get a new secret, and the old one ends at once.",
    hidden.length > 0 && `For another host or port, enter ${hidden.join(" and ")} again.`,
  ].filter(Boolean).join(" ");
}

/** @param {string} text lines such as "X-Api-Key: 123" */
function parseHeaders(text) {
  const headers = new Map();
  for (const [index, line] of text.split("\n").entries()) {
    if (!line.trim()) continue;
    const [, name, value] = /^([^:\s]+)\s*:\s*(.*)$/.exec(line.trim()) ?? [];
    if (!name) throw new Problem(`Write line ${index + 1} of the headers as "Name: value".`, { field: "headers" });
    if (headers.has(name)) throw new Problem(`The header ${name} is given twice.`, { field: "headers" });
    headers.set(name, value);
  }
  return Object.fromEntries(headers);
}

/**
 * Returns the API's members. null stands for the default, and undefined for a hidden value that stays as it is.
 * @param {FormData} values @returns {Record<string, unknown>}
 */
function membersOf(values) {
  /** @param {string} name */
  const text = (name) => `${values.get(name) ?? ""}`.trim() || null;
  const headers = text("headers");
  return {
    ...Object.fromEntries(["kind", "url", "description", "condition", ...OAUTH_MEMBERS].map((name) => [name, text(name)])),
    types: values.getAll("types"),
    include: values.has("include") ? values.getAll("include") : null,
    add_headers: headers ? parseHeaders(headers) : undefined,
    remove_headers: values.getAll("remove_headers"),
    ordered: values.has("ordered"),
    batch_size: text("batch_size") && Number(text("batch_size")),
    oauth_client_secret: values.get("oauth_client_secret") || undefined,
  };
}

/** Returns only what was edited, so that a colleague's changes stay. @param {FormData} initial @param {FormData} values */
function changesOf(initial, values) {
  if (!values.has("types")) throw new Problem("Choose at least one event type.", { field: "types" });
  const before = membersOf(initial);
  return Object.fromEntries(Object.entries(membersOf(values))
    .filter(([name, value]) => JSON.stringify(value) !== JSON.stringify(before[name])));
}

/** Adds an endpoint if the address has no id. @type {View} */
export async function editorView(session, id) {
  if (session.rights !== "manage") throw new Problem("This link lets you view endpoints, but not change them.", { status: 403 });
  /** @type {[List<EventType>, Partial<Endpoint>]} */
  const [catalog, endpoint] = await Promise.all([request("GET", "/types"), id ? request("GET", endpointPath(id)) : {}]);
  const sendsSecret = endpoint.signature === "secret";

  /** @param {FormData} values */
  async function add(values) {
    const { add_headers: headers, ...members } = changesOf(initial, values);
    const added = await request("POST", "/endpoints", { ...members, headers });
    location.replace(`#${endpointPath(added.id)}`);
    showSecret(added.secret, added);
  }
  /** @param {FormData} values */
  async function save(values) {
    const changes = changesOf(initial, values);
    if (changes.remove_headers) { // a colleague may have removed one, or a try whose answer was lost
      const { header_names } = await request("GET", endpointPath(id));
      changes.remove_headers = values.getAll("remove_headers").filter((name) => header_names.includes(name));
    }
    const saved = await request("PATCH", endpointPath(id), { ...changes, ...sendsSecret && { allow_new_secret: true } });
    location.replace(`#${endpointPath(id)}`);
    if (saved.secret) showSecret(saved.secret, saved);
    else toast("Your changes were saved.");
  }
  const cancel = link(id ? endpointPath(id) : "/", "Cancel", { className: "button" });
  const condition = conditionFields(endpoint.condition);
  const types = typeChoices(session, catalog.data, endpoint.types);
  const kind = select("kind", [["webhook", "Webhook: we call your URL"], ["pull", "Pull: your program polls"]], endpoint.kind);
  const editor = form([
    !id && session.allow_pull && field("Delivery", kind, "A pull endpoint needs no public server."),
    ofWebhooks(field("Endpoint URL", input("url", endpoint.url, { type: "url", required: true, placeholder: "https://example.com/webhooks" }),
      urlHint(endpoint))),
    field("Description", input("description", endpoint.description, { placeholder: "Optional" })),
    types,
    !(endpoint.has_fixed_body ?? session.has_fixed_body) && columnChoices(session, endpoint.include),
    advancedFields(endpoint, condition.content),
    ofWebhooks(oauthFields(endpoint)),
  ], cancel, id ? { label: "Save", action: save } : { label: "Add endpoint", action: add });
  function showKind() {
    for (const fields of editor.querySelectorAll("fieldset")) {
      fields.hidden = fields.disabled = kind.value === "pull" && fields.classList.contains("requests");
    }
  }
  kind.onchange = showKind;
  showKind();
  const initial = new FormData(editor);
  const offer = () => condition.offer(typesMatching(catalog.data, new FormData(editor).getAll("types").map(String)));
  types.onchange = offer;
  offer();
  return div("narrow", heading(id ? "Edit endpoint" : "New endpoint"), section(null, editor));
}
