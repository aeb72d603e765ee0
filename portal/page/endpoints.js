// The list of endpoints, and the view of one.
import { remove, rotateSecret, sendExample, sendTest, setState } from "./actions.js";
import { endpointPath, request } from "./api.js";
import { attemptList, testResult } from "./attempts.js";
import { chart } from "./chart.js";
import { button } from "./controls.js";
import { div, make, record, section, small, table } from "./dom.js";
import { badge, chips, code, count, heading, link, minute, nameOf, notice, oldSecretEnd, paragraph, time, wrapping } from "./parts.js";
import { firstSteps, showHowToPoll } from "./pull.js";
import { replay, sendMissing } from "./replay.js";

/** @import { Endpoint, List, View } from "./types.js" */

const TYPES_LISTED = 3;
const MOST_COUNTED = 1000;

/** @type {Record<Endpoint["health"], [import("./parts.js").Tone, string]>} */
const BADGES = {
  healthy: ["good", "Healthy"], failing: ["bad", "Failing"], paused: ["warn", "Paused"], disabled: ["bad", "Disabled"],
};

/** An endpoint is not known to be healthy before it has accepted an event. @param {Endpoint} endpoint */
const status = ({ health, last_success_at }) => (health === "healthy" && !last_success_at ? badge("plain", "New") : badge(...BADGES[health]));

/** @param {Endpoint} endpoint */
function advice({ kind, health, failing_since, retry_after }) {
  if (health === "disabled") {
    return notice("bad", "This endpoint is disabled, so its events wait. ",
      kind === "pull" ? "Start your poller, then resume it." : "Repair your server, test it, then resume it.");
  }
  if (health === "paused") return notice("warn", "This endpoint is paused. Its events wait until it is resumed.");
  if (retry_after) {
    return notice("warn", "Your server has asked for a pause until ", time(retry_after), ". A test that arrives ends it.");
  }
  return health === "failing" && notice("bad", "Deliveries have been failing since ", time(failing_since),
    kind === "pull" ? ". Check that your poller runs, and acknowledges its events." : ". Open an attempt to see why.");
}

/** A count of undelivered events, which the API stops. @param {number} number */
const backlog = (number) => count(number) + (number >= MOST_COUNTED ? "+" : "");

/** Returns words such as "3 days". @param {number} seconds */
function duration(seconds) {
  const units = Object.entries({ day: 86_400, hour: 3600, minute: 60 });
  const [unit, size] = units.find(([, length]) => seconds % length === 0) ?? ["second", 1];
  return (seconds / size).toLocaleString("en", { style: "unit", unit, unitDisplay: "long" });
}

/** @param {string} name @param {import("./dom.js").Content} value @param {import("./dom.js").Content} note */
const figure = (name, value, note) => div("", make("dt", {}, name), make("dd", {}, value, small(note)));

/** @param {Endpoint} it */
const figures = (it) => make("dl", { className: "figures" },
  figure("Status", status(it), it.last_success_at ? ["Last delivery ", time(it.last_success_at)] : "No event yet, apart from tests"),
  it.kind === "pull" && figure("Last poll", it.last_poll_at ? minute(it.last_poll_at) : "Never", "Updated once a minute"),
  figure("Waiting", backlog(it.waiting), it.waiting > 0 ? "Events still to be sent" : "No event waits"),
  figure("Given up", backlog(it.failed_events), it.failed_events > 0 ? "Send missing tries them again" : "After the last try"),
  (it.expire_after_seconds !== null || it.expired > 0) && figure("Expired", backlog(it.expired_events), [
    it.expire_after_seconds !== null && `After ${duration(it.expire_after_seconds)}`,
    it.expired > it.expired_events && ` (${count(it.expired)} so far)`]));

/** @param {Endpoint} it */
const undelivered = ({ waiting, failed_events, expired_events }) => [
  waiting > 0 && small(backlog(waiting), " waiting"),
  failed_events > 0 && small(backlog(failed_events), " given up"),
  expired_events > 0 && small(backlog(expired_events), " expired"),
];

/** @param {Endpoint} endpoint */
const firstTypes = ({ types }) =>
  div("chips", types.slice(0, TYPES_LISTED).map(code), types.length > TYPES_LISTED && small(`+${types.length - TYPES_LISTED}`));

/** @type {View} */
export async function endpointsView({ rights, limits, allow_pull }) {
  /** @type {List<Endpoint>} */
  const { data } = await request("GET", "/endpoints");
  const add = rights === "manage" && (data.length < limits.max_endpoints
    ? link("/new", "Add endpoint", { className: "button primary" })
    : small("You have reached your limit of endpoints."));
  const top = heading("Endpoints", "They get an event when something happens in your account.", data.length > 0 && add);
  if (data.length === 0) {
    return [top, section(null, div("welcome",
      div("sketch", code("event"), make("span"), code("POST https://…")),
      make("h2", {}, "No endpoints yet"),
      paragraph("An endpoint is a URL on your server. It gets the events that you choose, and we try again if it is down.",
        allow_pull && " If you have no public server, your program can poll for them instead."),
      div("actions", add, link("/types", "Browse event types", { className: "button" }))))];
  }
  return [top, section(null, table("endpoints", data, [
    ["Endpoint", (it) => [link(endpointPath(it.id), wrapping(nameOf(it.url, it.id)), { className: "opener", "aria-label": it.url }),
      small(it.description)], "name"],
    ["Status", (it) => [status(it), undelivered(it)], "status"],
    ["Events", firstTypes],
    ["Last delivery", (it) => time(it.last_success_at), "when"],
  ]))];
}

/** @param {Endpoint} it */
const settings = (it) => record([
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
export async function endpointView(session, id, query) {
  /** @type {Endpoint} */
  const endpoint = await request("GET", endpointPath(id));
  const mayManage = session.rights === "manage";
  const isActive = endpoint.state === "active", isPull = endpoint.kind === "pull";
  const test = query.test && await testResult(endpoint, query.test); // first, so that the list has the attempt that it reports
  const [attempts, activity] =
    await Promise.all([attemptList(session, id, query, mayManage && isActive), chart(id, query)]);
  return [
    link("/", "All endpoints", { className: "back" }),
    heading(wrapping(nameOf(endpoint.url, id)), endpoint.description, mayManage && [
      link(`${endpointPath(id)}/edit`, "Edit", { className: "button" }),
      // The same buttons in each state, so that none moves under the pointer.
      button(isActive ? "Pause" : "Resume", (event) => event.detail < 2 && setState(endpoint, isActive ? "paused" : "active"),
        { key: "state", className: isActive ? "state" : "state primary" }),
      button("Replay", () => replay(endpoint), { state: endpoint.state }),
      button("Send missing", () => sendMissing(endpoint)),
      button("Send example", () => sendExample(endpoint)),
      button("Send test", () => sendTest(endpoint), { className: isActive ? "primary" : undefined }),
    ]),
    make("div", { role: "status" }, test, advice(endpoint)),
    make("section", { className: "overview" }, figures(endpoint), activity),
    isPull && !endpoint.last_success_at && firstSteps(endpoint),
    div("columns", attempts, section(null, div("side", make("h2", {}, "Settings"), settings(endpoint), oldSecretEnd(endpoint), div("actions",
      isPull && endpoint.last_success_at && button("How to poll", () => showHowToPoll(endpoint)),
      mayManage && button(isPull ? "Rotate key" : "Rotate secret", () => rotateSecret(endpoint)),
      mayManage && button("Remove", () => remove(endpoint), { className: "danger", key: `remove ${id} ${endpoint.url}` }))))),
  ];
}
