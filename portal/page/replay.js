// Sends an endpoint's missing events, or those of a period. Both say how many before they send any.
import { Problem, endpointPath, forgetUnanswered, request } from "./api.js";
import { checkbox, field, input, localTime, openDialog, toast } from "./controls.js";
import { div } from "./dom.js";
import { count, paragraph } from "./parts.js";

/** @import { Endpoint } from "./types.js" */
/** @typedef {{ since?: Date, until?: Date, again?: boolean, dry_run?: boolean }} Range */
/** @typedef {{ queued: number, erased: number, cursor?: string }} Progress */

const DAY_MS = 86_400_000;

/** @param {Progress} progress */
const events = ({ queued }) => `${count(queued)} ${queued === 1 ? "event" : "events"}`;

/**
 * A long range takes several requests. After a failure, the same `progress` continues at its cursor.
 * @param {Endpoint} endpoint @param {Range} range @param {Progress} progress
 */
async function walk({ id }, range, progress) {
  do {
    const { queued, erased = 0, next_cursor } = await request("POST", `${endpointPath(id)}/replay`, { ...range, cursor: progress.cursor });
    Object.assign(progress, { queued: progress.queued + queued, erased: progress.erased + erased, cursor: next_cursor });
  } while (progress.cursor);
  return progress;
}

/** @param {Endpoint} endpoint @param {Range} range @param {string} none what to say if there is nothing to send */
async function countAndAsk(endpoint, range, none) {
  forgetUnanswered(); // what is counted now must be sent now
  const counted = await walk(endpoint, { ...range, dry_run: true }, { queued: 0, erased: 0 });
  const skipped = counted.erased > 0 ? ` Erased events that cannot be sent: ${count(counted.erased)}.` : "";
  if (counted.queued === 0) return toast(none + skipped);
  /** @type {Progress} */
  const sent = { queued: 0, erased: 0 };
  async function action() {
    await walk(endpoint, range, sent).catch((error) => {
      if (error instanceof Problem && sent.cursor) error.message += ` It stopped after ${events(sent)}.`;
      throw error;
    });
    toast(sent.queued > 0 ? `${events(sent)} will be sent.` : "Nothing was left to send.");
  }
  openDialog(`Send ${events(counted)}?`,
    paragraph(range.again ? "Your server gets those that it has accepted before as duplicates, with the same IDs."
      : `They wait, were given up or have expired${range.since ? ", or were never sent to this endpoint" : ""}.`,
    endpoint.kind === "pull" && !range.since && " Those that your poller has not acknowledged yet come again.", skipped),
    { submit: { label: "Send", action } });
}

/** @param {Endpoint} endpoint */
export const sendMissing = (endpoint) => countAndAsk(endpoint, {}, "No event that we still keep is missing.");

/** @param {Endpoint} endpoint */
export function replay(endpoint) {
  if (endpoint.state !== "active") throw new Problem(`The endpoint is ${endpoint.state}. Resume it first.`);
  const added = Date.parse(endpoint.created_at);
  /** @param {FormData} values */
  async function action(values) {
    const [from, until] = ["since", "until"].map((name) => (values.get(name) ? new Date(`${values.get(name)}`) : undefined));
    if (from && until && until <= from) throw new Problem("Until must be later than From.", { field: "until" });
    // The field has only minutes, and the minute of the endpoint's birth began before it.
    const since = values.get("since") === localTime(added) ? new Date(added) : from;
    await countAndAsk(endpoint, { since, until, again: values.has("again") }, "There is nothing to send in this period.");
  }
  openDialog("Replay events", [
    paragraph("This sends the events of a period. You see their number before anything is sent."),
    div("pair",
      field("From", input("since", localTime(Math.max(added, Date.now() - DAY_MS)), { type: "datetime-local", required: true })),
      field("Until", input("until", "", { type: "datetime-local" }), "If empty, up to the present.")),
    checkbox("Also send the events that were delivered", { name: "again" }),
  ], { submit: { label: "Count", action } });
}
