// A customer's events: the log across its endpoints, and one event with what has become of it at each.
import { endpointPath, request } from "./api.js";
import { fate, openAttempt, sendAgain } from "./attempts.js";
import { button, openDialog } from "./controls.js";
import { div, make, record, section, small, table } from "./dom.js";
import { badge, code, heading, jsonSnippet, link, nameOf, time, wrapping } from "./parts.js";
import { eventFilterBar, findPage, pager } from "./search.js";

/** @import { Delivery, DeliveryDetails, LoggedEvent, View } from "./types.js" */

const FILTERS = ["search", "type", "since", "until", "cursor"];

/** @type {Record<Delivery["state"], [import("./parts.js").Tone, string]>} */
const BADGES = {
  delivered: ["good", "Delivered"], waiting: ["warn", "Waiting"], failed: ["bad", "Given up"], expired: ["bad", "Expired"],
  cancelled: ["plain", "Cancelled"],
};

/** @param {Delivery} delivery */
const summary = ({ endpoint_id, state, url, wait }) =>
  div("delivery", badge(...BADGES[state]), div("", wrapping(nameOf(url, endpoint_id)), wait && small(fate(state, wait))));

/** @param {DeliveryDetails} delivery @param {boolean} mayManage */
function details({ endpoint_id, url, state, wait, body, body_note, attempts }, mayManage) {
  const path = endpointPath(endpoint_id), [last] = attempts;
  return div("field delivered",
    div("delivery", badge(...BADGES[state]), link(path, wrapping(nameOf(url, endpoint_id)), { "aria-label": url })),
    state !== "delivered" && small(fate(state, wait)),
    attempts.map((it) => div("tried", time(it.started_at),
      button(it.message, () => openAttempt(`${path}/attempts/${it.id}`, mayManage), { className: "inline", key: it.id }))),
    mayManage && last && state !== "cancelled" && div("", button(state === "delivered" ? "Send again" : "Retry",
      () => sendAgain(`${path}/attempts/${last.id}`, state === "delivered"))),
    body && jsonSnippet(body), body_note && small(body_note));
}

/** @param {string} id @param {boolean} mayManage */
async function openEvent(id, mayManage) {
  /** @type {LoggedEvent<DeliveryDetails>} */
  const { type, subject, timestamp, deliveries } = await request("GET", `/events/${id}`);
  openDialog(type, [
    record([["Event ID", code(id)], ["Subject", subject], ["Time", time(timestamp)]]),
    deliveries.map((it) => details(it, mayManage)),
  ], { className: "drawer", closeLabel: "Close" });
}

/** @type {View} */
export async function eventsView(session, _, query) {
  /** @type {import("./search.js").Page<LoggedEvent<Delivery>>} */
  const page = await findPage(session, "/events", FILTERS, query);
  const empty = FILTERS.some((name) => query[name]) ? "No events match. Only those that were meant for one of your endpoints are listed."
    : "No event has been meant for your endpoints yet.";
  return [
    heading("Events", "What we have sent to your endpoints, and what is still to be sent."),
    section(null, eventFilterBar(query), table("events", page.data, [
      ["Event", (it) => [button(it.type, () => openEvent(it.id, session.rights === "manage"), { className: "opener", key: it.id }),
        small(it.subject)], "name"],
      ["Endpoints", (it) => make("div", {}, it.deliveries.map(summary))],
      ["Time", (it) => time(it.timestamp), "when"],
    ], page.emptiness ?? empty), pager(page, query)),
  ];
}
