// A customer's events: the log across its endpoints, and one event with what has become of it at each.
import { endpointPath, request } from "./api.js";
import { answerOf, fate, openAttempt, repeatNote, sendAgain } from "./attempts.js";
import { button, openDialog } from "./controls.js";
import { div, make, record, section, small, table } from "./dom.js";
import { badge, code, heading, jsonSnippet, link, nameOf, time, wrapping } from "./parts.js";
import { eventFilterBar, findPage, nothingFound, pager } from "./search.js";

/** @import { Delivery, DeliveryDetails, LoggedEvent, View } from "./types.js" */

const FILTERS = ["search", "type", "since", "until", "cursor"];

/** @type {Record<Delivery["state"], [import("./parts.js").Tone, string]>} */
const BADGES = {
  delivered: ["good", "Delivered"], waiting: ["warn", "Waiting"], failed: ["bad", "Given up"], expired: ["bad", "Expired"],
  cancelled: ["plain", "Cancelled"],
};

const ANSWERS_SHOWN = 5; // each takes a request

/** A test is tried once, so it was not given up. @param {Delivery} delivery @param {string} type */
const status = ({ state, kind }, type) =>
  (state === "failed" && type === "rowbell.test" && kind === "webhook" ? badge("bad", "Failed") : badge(...BADGES[state]));

/** @param {Delivery} delivery */
const destination = ({ endpoint_id, kind, url }) =>
  wrapping(kind === "pull" || url ? nameOf(url, endpoint_id) : `Endpoint ${endpoint_id.slice(0, 9)}`);

/** What a badge does not say. @param {Delivery} delivery */
const note = ({ state, repeat, wait, removed }) =>
  (removed ? "The endpoint was removed." : repeatNote(repeat, wait) ?? (wait && fate(state, wait)));

/** @param {Delivery} delivery @param {string} type */
const summary = (delivery, type) => div("delivery", status(delivery, type), div("", destination(delivery), small(note(delivery))));

/** @param {DeliveryDetails} delivery */
const hasFailed = ({ attempts: [last] }) => Boolean(last) && !last.succeeded;

/** Lower for what needs attention sooner. @param {DeliveryDetails} it */
const rank = (it) => (it.removed ? 4 : (it.state === "delivered" ? 2 : 0) + (hasFailed(it) ? 0 : 1));

/** Returns the answer to the last attempt, if that has failed. @param {DeliveryDetails} delivery */
async function lastAnswer(delivery) {
  const [last] = delivery.attempts;
  if (delivery.removed || !hasFailed(delivery) || last.status === null) return null;
  return answerOf(await request("GET", `${endpointPath(delivery.endpoint_id)}/attempts/${last.id}`));
}

/**
 * @param {DeliveryDetails} delivery
 * @param {{ type: string, mayManage: boolean, answer: ?HTMLElement, isAlone: boolean }} view
 */
function details(delivery, { type, mayManage, answer, isAlone }) {
  const { endpoint_id, url, state, removed, body, body_note, attempts } = delivery, path = endpointPath(endpoint_id);
  const [newest, ...older] = attempts.map((it) => div("tried", time(it.started_at), removed ? make("span", {}, it.message)
    : button(it.message, () => openAttempt(`${path}/attempts/${it.id}`, mayManage), { className: "inline", key: it.id })));
  return div("field delivered",
    div("delivery", status(delivery, type), removed ? div("", destination(delivery)) : link(path, destination(delivery), { "aria-label": url ?? undefined })),
    small(note(delivery) ?? (state !== "delivered" && fate(state, null))),
    newest, answer, older,
    mayManage && newest && !removed && state !== "cancelled" && div("", button(state === "delivered" ? "Send again" : "Retry",
      () => sendAgain(`${path}/attempts/${attempts[0].id}`, state === "delivered"))),
    body && make("details", { open: isAlone }, make("summary", {}, "Body"), jsonSnippet(body)), !removed && small(body_note));
}

/** @param {string} id @param {boolean} mayManage */
async function openEvent(id, mayManage) {
  /** @type {LoggedEvent<DeliveryDetails>} */
  const { type, subject, timestamp, deliveries } = await request("GET", `/events/${id}`);
  deliveries.sort((a, b) => rank(a) - rank(b));
  const answers = await Promise.all(deliveries.slice(0, ANSWERS_SHOWN).map((it) => lastAnswer(it).catch(() => null)));
  openDialog(type, [
    record([["Event ID", code(id)], ["Subject", subject], ["Time", time(timestamp)]]),
    deliveries.map((it, i) => details(it, { type, mayManage, answer: answers[i], isAlone: deliveries.length === 1 })),
  ], { className: "drawer", closeLabel: "Close" });
}

/** @type {View} */
export async function eventsView(session, _, query) {
  /** @type {import("./search.js").Page<LoggedEvent<Delivery>>} */
  const page = await findPage(session, "/events", FILTERS, query);
  const empty = [nothingFound("events", query, query.search) || "There are no events.",
    small("This list has the events that were meant for your endpoints, for as long as we keep them.",
      query.search && " A search does not look into their bodies.")];
  return [
    heading("Events", "What we have sent to your endpoints, and what is still to be sent."),
    section(null, eventFilterBar(query), table("events", page.data, [
      ["Event", (it) => [button(it.type, () => openEvent(it.id, session.rights === "manage"), { className: "opener", key: it.id }),
        small(it.subject)], "name"],
      ["Endpoints", (it) => make("div", {}, it.deliveries.map((delivery) => summary(delivery, it.type)))],
      ["Time", (it) => time(it.timestamp), "when"],
    ], page.emptiness ?? empty), pager(page, query)),
  ];
}
