// An endpoint's attempts: the list, one attempt with its body and answer, and the result of a test.
import { Problem, changedAddress, endpointPath, request, withQuery } from "./api.js";
import { button, openDialog, toast } from "./controls.js";
import { div, make, record, section, small, snippet, table } from "./dom.js";
import { badge, code, jsonSnippet, link, notice, time } from "./parts.js";
import { FILTERS, filterBar, findAttempts, isUnfinished } from "./search.js";

/** @import { Attempt, AttemptDetails, List, Session } from "./types.js" */

/** What has become of an event since an attempt failed. */
const DELIVERIES = {
  delivered: "Delivered by another attempt.",
  sending: "It is being sent again.",
  waiting: "It will be tried again.",
  held: "It is on hold.",
  failed: "No more automatic tries.",
  cancelled: "It was cancelled.",
  expired: "It has expired. A retry or a replay sends it again.",
};

/** @param {Attempt} attempt */
function outlook({ succeeded, delivery, next_attempt_at }) {
  if (succeeded) return null;
  return small(delivery === "waiting" && next_attempt_at ? ["Next try: ", time(next_attempt_at)] : DELIVERIES[delivery]);
}

/** @param {string} path of the attempt @param {boolean} mayRetry */
async function openAttempt(path, mayRetry) {
  /** @type {AttemptDetails} */
  const attempt = await request("GET", path);
  const { body, body_note, answer, answer_note } = attempt;
  async function action() {
    await request("POST", `${path}/retry`);
    toast("The event will be sent again.");
  }
  openDialog(attempt.type ?? "Attempt", [
    notice(attempt.succeeded ? "good" : "bad", attempt.message, outlook(attempt)),
    record([
      ["Event ID", code(attempt.event_id)],
      ["Subject", attempt.subject],
      ["Sent", time(attempt.started_at)],
      ["Attempt", attempt.number],
      ["Duration", attempt.duration_ms !== null && `${Math.round(attempt.duration_ms)} ms`],
    ]),
    div("field", make("h3", {}, "Your server's answer"), answer && snippet(answer),
      small(answer_note ?? (!answer && "No text was recorded."))),
    div("field", make("h3", {}, "Request body"), body && jsonSnippet(body), body_note && small(body_note)),
  ], { className: "drawer", closeLabel: "Close", submit: mayRetry && attempt.event_id !== null && { label: "Retry", action } });
}

/** @param {Session} session @param {string} id @param {Record<string, string>} query @param {boolean} mayRetry */
export async function attemptList(session, id, query, mayRetry) {
  const path = endpointPath(id);
  let empty = FILTERS.some((name) => query[name]) ? "No attempts match."
    : "Nothing has been sent to this endpoint yet.";
  const found = await findAttempts(session, id, query).catch((error) => {
    if (!(error instanceof Problem && error.status === 422)) throw error;
    empty = error.message; // the filters stay, so that they can be corrected
    return { data: [], next_cursor: null, reached_at: null };
  });
  const { data, next_cursor, reached_at } = found, isSearching = isUnfinished(found);
  /** @param {Attempt} it */
  const opener = (it) => button(it.type ?? "Unavailable event", () => openAttempt(`${path}/attempts/${it.id}`, mayRetry),
    { className: "opener", key: `${it.id} ${mayRetry}` });
  return section(null,
    filterBar(query),
    table("attempts", data, [
      ["Event", (it) => [opener(it), small(it.subject)], "name"],
      ["Result", (it) => (it.succeeded ? badge("good", "Succeeded") : badge("bad", "Failed")), "status"],
      ["Details", (it) => [it.message, outlook(it)]],
      ["Sent", (it) => time(it.started_at), "when"],
    ], isSearching ? "Nothing found so far." : empty),
    div("pages actions",
      isSearching &&
        div("searching", make("progress", { "aria-label": "Searching" }), "Searched back to ", time(reached_at)),
      query.cursor && link(changedAddress({}), "Newest", { className: "button" }),
      next_cursor && !isSearching &&
        link(changedAddress({ cursor: next_cursor }), "Older", { className: "button", data: { key: "Older" } })));
}

/** @param {string} id of the endpoint @param {string} event */
export async function testResult(id, event) {
  /** @type {List<Attempt>} */
  const { data: [attempt] } = await request("GET", withQuery(`${endpointPath(id)}/attempts`, { event, limit: "1" }));
  if (!attempt) return notice("busy", "The test is on its way…");
  const { succeeded, message, duration_ms } = attempt;
  return notice(succeeded ? "good" : "bad", succeeded ? "The test arrived. " : "The test failed. ", message,
    duration_ms !== null && ` It took ${duration_ms} ms. `,
    button("Show the request and the answer", () => openAttempt(`${endpointPath(id)}/attempts/${attempt.id}`, false),
      { className: "inline", key: `test ${attempt.id}` }));
}
