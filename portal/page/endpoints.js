// The list of endpoints, and the view of one.
import { remove, replay, rotateSecret, sendTest, setState } from "./actions.js";
import { endpointPath, request } from "./api.js";
import { attemptList, testResult } from "./attempts.js";
import { button } from "./controls.js";
import { div, make, record, section, small, table } from "./dom.js";
import { badge, chips, code, heading, link, notice, paragraph, time, wrapping } from "./parts.js";

/** @import { Endpoint, List, View } from "./types.js" */

const TYPES_LISTED = 3;

/** @param {Endpoint} endpoint */
function health({ state, failing_since, last_success_at }) {
  if (state === "disabled") return badge("bad", "Disabled");
  if (state === "paused") return badge("warn", "Paused");
  if (failing_since) return badge("bad", "Failing");
  return last_success_at ? badge("good", "Healthy") : badge("plain", "Ready");
}

/** @param {Endpoint} endpoint */
function advice({ state, failing_since }) {
  if (state === "disabled") return notice("bad", "This endpoint is disabled, and gets no events. Repair your server, then resume it.");
  if (state === "paused") return notice("warn", "This endpoint is paused. Its events wait until it is resumed.");
  return failing_since && notice("bad", "Deliveries have been failing since ", time(failing_since), ". Open an attempt to see why.");
}

/** @param {Endpoint} endpoint */
const firstTypes = ({ types }) =>
  div("chips", types.slice(0, TYPES_LISTED).map(code), types.length > TYPES_LISTED && small(`+${types.length - TYPES_LISTED}`));

/** @type {View} */
export async function endpointsView({ rights, limits }) {
  /** @type {List<Endpoint>} */
  const { data } = await request("GET", "/endpoints");
  const add = rights === "manage" && (data.length < limits.max_endpoints
    ? link("/new", "Add endpoint", { className: "button primary" })
    : small("You have reached your limit of endpoints."));
  const top = heading("Endpoints", "We send a signed request to these URLs when something happens in your account.", data.length > 0 && add);
  if (data.length === 0) {
    return [top, section(null, div("welcome",
      div("sketch", code("event"), make("span"), code("POST https://…")),
      make("h2", {}, "No endpoints yet"),
      paragraph("An endpoint is a URL on your server. It gets the events that you choose, and we try again if it is down."),
      div("actions", add, link("/types", "Browse event types", { className: "button" }))))];
  }
  return [top, section(null, table("endpoints", data, [
    ["Endpoint", (it) => [link(endpointPath(it.id), wrapping(it.url), { className: "opener", "aria-label": it.url }), small(it.description)], "name"],
    ["Status", health, "status"],
    ["Events", firstTypes],
    ["Last delivery", (it) => time(it.last_success_at), "when"],
  ]))];
}

/** @param {Endpoint} it */
const settings = (it) => record([
  ["Status", health(it)],
  ["Last delivery", time(it.last_success_at)],
  ["Given up", it.failed_events > 0 && `At least ${it.failed_events}. A replay sends them again.`],
  ["Events", chips(it.types)],
  ["Columns", chips(it.include)],
  ["Condition", code(it.condition)],
  ["Headers", chips(it.header_names)],
  ["Order", it.ordered && "In order for each subject"],
  ["Batches", it.batch_size && `Up to ${it.batch_size} events`],
  ["OAuth2", it.oauth_token_url],
  ["Added", time(it.created_at)],
]);

/** @type {View} */
export async function endpointView({ rights }, id, query) {
  /** @type {Endpoint} */
  const endpoint = await request("GET", endpointPath(id));
  const mayManage = rights === "manage";
  const isActive = endpoint.state === "active";
  const test = query.test && await testResult(id, query.test); // first, so that the list has the attempt that it reports
  const attempts = await attemptList(id, query, mayManage && isActive);
  return [
    link("/", "All endpoints", { className: "back" }),
    heading(wrapping(endpoint.url), endpoint.description, mayManage && [
      link(`${endpointPath(id)}/edit`, "Edit", { className: "button" }),
      isActive ? [
        button("Pause", () => setState(endpoint, "paused"), { key: "state" }),
        button("Replay", () => replay(endpoint)),
        button("Send test", () => sendTest(endpoint), { className: "primary" }),
      ] : button("Resume", () => setState(endpoint, "active"), { key: "state", className: "primary" }),
    ]),
    make("div", { role: "status" }, test, advice(endpoint)),
    div("columns", attempts, section(null, div("side", make("h2", {}, "Settings"), settings(endpoint), mayManage && div("actions",
      button("Rotate secret", () => rotateSecret(endpoint)),
      button("Remove", () => remove(endpoint), { className: "danger", key: `remove ${endpoint.url}` }))))),
  ];
}
