// An endpoint's attempts: the list, one attempt with its body and answer, and the result of a test.
import { endpointPath, request, withQuery } from "./api.js";
import { button, closeDialogs, openDialog, toast } from "./controls.js";
import { div, make, record, section, small, snippet, table } from "./dom.js";
import { badge, code, jsonSnippet, link, notice, paragraph, time } from "./parts.js";
import { attemptFilterBar, findPage, nothingFound, pager } from "./search.js";

/** @import { Attempt, AttemptDetails, Delivery, Endpoint, List, Session, Wait } from "./types.js" */

const FILTERS = ["failed", "event", "batch", "subject", "type", "since", "until", "cursor"];
const KEPT_BYTES = 4096; // of an answer

/** @type {Partial<Record<Attempt["delivery"], string>>} */
const ENDS = {
  delivered: "Delivered by another attempt.",
  failed: "No more automatic tries.",
  cancelled: "It was cancelled.",
  expired: "It has expired. Send missing, on the endpoint's page, sends it.",
};

/** @type {Record<Wait["reason"], string>} */
const WAITS = {
  sending: "It is being sent.",
  paused: "It waits until the endpoint is resumed.",
  disabled: "It waits until the disabled endpoint is resumed.",
  order: "It waits for an earlier event of its subject.",
  retry_after: "Your server has asked for a pause until ",
  retry: "Next try: ",
  pace: "It is part of a slow replay, and is due at ",
  outage: "It waits its turn, because your server has been failing.",
  queue: "It is in the queue.",
  poll: "It waits for your next poll.",
  leased: "Your poller has it, and has not acknowledged it yet.",
};

/** Says what has become of an event that an attempt has not delivered. @param {Attempt["delivery"]} state @param {?Wait} wait */
export const fate = (state, wait) => (wait ? [WAITS[wait.reason], time(wait.until)] : ENDS[state]);

/** @type {Record<NonNullable<Delivery["repeat"]>, string>} */
const REPEATS = {
  waiting: "A repeat has not arrived yet. ", failed: "A repeat has failed.", expired: "A repeat has expired.", cancelled: "A repeat was cancelled.",
};

/** Says what has become of the repeat of a delivered event. @param {Delivery["repeat"]} repeat @param {?Wait} wait */
export const repeatNote = (repeat, wait) => repeat && [REPEATS[repeat], wait && fate("waiting", wait)];

/** @param {Attempt} attempt */
const outlook = ({ succeeded, delivery, repeat, wait }) =>
  !succeeded && small(repeat ? [ENDS.delivered, " ", repeatNote(repeat, wait)] : fate(delivery, wait));

/** The text of an answer, or why there is none. @param {AttemptDetails} attempt */
export function answerOf({ answer, answer_note }) {
  const isCut = answer && new Blob([answer]).size > KEPT_BYTES - 4; // it ends before a character that does not fit
  return div("field", make("h3", {}, "Your server's answer"), answer && snippet(answer),
    small(answer_note ?? (isCut ? "Only its beginning is kept." : !answer && "No text was recorded.")));
}

/** @param {string} path of an attempt @param {boolean} wasDelivered */
export async function sendAgain(path, wasDelivered) {
  async function action() {
    await request("POST", `${path}/retry`);
    /** @type {Attempt} */
    const { wait } = await request("GET", path).catch(() => ({})); // it is queued, whatever becomes of this request
    closeDialogs();
    if (wait?.reason === "retry_after") toast("The event is queued, but your server has asked for a pause. A test that arrives ends it.", "warn");
    else toast("The event will be sent again.");
  }
  if (!wasDelivered) return action();
  openDialog("Send this event again?", paragraph("Your server has accepted it already. It gets a duplicate with the same ID."),
    { submit: { label: "Send again", action }, isNested: true });
}

/** @param {string} path of the attempt @param {boolean} mayRetry */
export async function openAttempt(path, mayRetry) {
  /** @type {AttemptDetails} */
  const attempt = await request("GET", path);
  const { body, body_note } = attempt;
  const isPull = !attempt.url && (await request("GET", path.replace(/\/attempts\/.*/, ""))).kind === "pull";
  const wasDelivered = attempt.delivery === "delivered";
  openDialog(attempt.type ?? "Attempt", [
    notice(attempt.succeeded ? "good" : "bad", attempt.message, outlook(attempt)),
    record([
      ["Event ID", code(attempt.event_id)],
      ["Subject", attempt.subject],
      ["Sent", time(attempt.started_at)],
      ["URL", isPull ? null : attempt.url],
      ["Attempt", attempt.number],
      ["Duration", attempt.duration_ms !== null && `${Math.round(attempt.duration_ms)} ms`],
    ]),
    !isPull && answerOf(attempt),
    div("field", make("h3", {}, isPull ? "Body" : "Request body"), body && jsonSnippet(body), body_note && small(body_note)),
  ], { className: "drawer", closeLabel: "Close", isNested: true, submit: mayRetry && attempt.event_id !== null &&
    { label: wasDelivered ? "Send again" : "Retry", className: wasDelivered ? "" : undefined, action: () => sendAgain(path, wasDelivered) } });
}

/** @param {Session} session @param {string} id @param {Record<string, string>} query @param {boolean} mayRetry */
export async function attemptList(session, id, query, mayRetry) {
  const path = endpointPath(id);
  /** @type {import("./search.js").Page<Attempt>} */
  const page = await findPage(session, `${path}/attempts`, FILTERS, query);
  const sought = query.event ?? query.subject;
  const empty = [nothingFound("attempts", query, sought ?? query.batch) || "Nothing has been sent to this endpoint, or nothing that we still keep.",
    sought && [" ", link(withQuery("/events", { search: sought }), "Search all events, also those that wait")]];
  /** @param {Attempt} it */
  const opener = (it) => button(it.type ?? "Unavailable event", () => openAttempt(`${path}/attempts/${it.id}`, mayRetry),
    { className: "opener", key: `${it.id} ${mayRetry}` });
  return section(null,
    attemptFilterBar(query),
    table("attempts", page.data, [
      ["Event", (it) => [opener(it), small(it.subject)], "name"],
      ["Result", (it) => (it.succeeded ? badge("good", "Succeeded") : badge("bad", "Failed")), "status"],
      ["Details", (it) => [it.message, outlook(it)]],
      ["Sent", (it) => time(it.started_at), "when"],
    ], page.emptiness ?? empty),
    pager(page, query));
}

/** A test that has arrived says nothing about failures since. @param {Endpoint} endpoint @param {string} event */
export async function testResult({ id, kind, failing_since }, event) {
  /** @type {List<Attempt>} */
  const { data: [attempt] } = await request("GET", withQuery(`${endpointPath(id)}/attempts`, { event, limit: "1" }));
  if (!attempt) return notice("busy", kind === "pull" ? "The test waits until your poller has got and acknowledged it…" : "The test is on its way…");
  const { succeeded, message, duration_ms, started_at } = attempt;
  if (succeeded && failing_since && Date.parse(failing_since) > Date.parse(started_at)) return null;
  return notice(succeeded ? "good" : "bad", succeeded ? "The test arrived. " : "The test failed. ", message,
    " It was sent at ", time(started_at), duration_ms === null ? ". " : `, and took ${duration_ms} ms. `,
    button("Show the request and the answer", () => openAttempt(`${endpointPath(id)}/attempts/${attempt.id}`, false),
      { className: "inline", key: `test ${attempt.id}` }));
}
