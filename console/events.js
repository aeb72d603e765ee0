// The outbox, and one event with where it went and why.
import { poisonedEventButtons, requeue } from "./actions.js";
import { eventLink, link } from "./address.js";
import { attemptColumns, bodySection, hasBody, readBody, responseColumns, subscriptionColumn } from "./attempts.js";
import { div, make, record, section, small, table } from "./dom.js";
import { code, number, plural, state, when, words } from "./format.js";
import { jobButtons, jobColumns } from "./jobs.js";
import { filter, listView } from "./list.js";
import { eventStates, kindOf } from "./rules.js";

export const eventList = listView("event", {
  title: "Events",
  filters: [{ name: "state", label: "State", choices: Object.keys(eventStates) }, filter.scope],
  columns: [
    ["Event", eventLink],
    ["Type", (row) => row.type],
    ["Subject", (row) => row.subject, "text"],
    ["Scope", (row) => row.scope, "text"],
    ["State", (row) => state(row.state)],
    ["Jobs", (row) => row.subscriptions, "number"],
    ["Occurred", (row) => when(row.occurred_at)],
  ],
  tools: ({ state: only, ...filters }) => only === "poisoned" && requeue("Requeue all poisoned", "event", filters),
  name: (row) => `event ${row.seq}`,
  buttons: poisonedEventButtons,
});

const facts = (event) => record([
  ["State", state(event.state)],
  ["ID", code(event.id)],
  ["Type", event.type],
  ["Subject", event.subject],
  ["Scope", event.scope],
  ["Key", event.key],
  ["Occurred", when(event.occurred_at)],
  ["Fanned out", when(event.fanned_out_at)],
  ["Fan-out failed", event.fanout_attempts > 0 && plural(event.fanout_attempts, "time")],
  ["Next try", event.state === "retrying" && when(event.retry_at)],
  ["Poisoned", when(event.poisoned_at)],
  ["Last error", event.last_error],
]);

const kindColumn = ["Kind", (row) => row.kind && words(row.kind)];
const detailColumn = ["Detail", (row) => row.detail && div("", row.detail, row.inferred && small("inferred, not recorded")), "text"];

function destinations({ seq, fanout, fanned_out_at }) {
  const buttons = (row) => kindOf(row.kind).repairs && div("actions", jobButtons([{ ...row, seq }]));
  const body = (row) => hasBody(row) && link("Show body", ["jobs", row.subscription, seq]);
  const columns = [subscriptionColumn, kindColumn, ...jobColumns, detailColumn, ["Body", body], ["Actions", buttons, "buttons"]];
  return table("fanout", fanout, columns, fanned_out_at ? "No subscription matched it." : "It is not fanned out.");
}

export const eventDetail = {
  title: ([id]) => `Event ${id}`,
  async load(read, _, ids) {
    const event = await read("event show", ids);
    const jobs = event.fanout.filter(hasBody); // several have a link each, because their bodies may differ
    return { ...event, body: jobs.length === 1 && await readBody(read, event.seq, jobs[0]) };
  },
  tools: (event) => poisonedEventButtons([event]),
  draw: (event) => [
    div("columns",
      section(null, facts(event)),
      event.data !== null && section("Data", make("pre", { id: "data" }, JSON.stringify(event.data, null, 2)))),
    bodySection(event.body),
    section("Fanned out to", destinations(event)),
    section("Attempts",
      table("attempts", event.attempts, [subscriptionColumn, ...attemptColumns, ...responseColumns], "No attempts are logged.")),
    event.skipped.length > 0 && section("Not sent to",
      table("skipped", event.skipped, [subscriptionColumn, kindColumn, ["Reason", (row) => state(row.reason)], detailColumn]),
      event.skipped_total > event.skipped.length && small(`and ${number(event.skipped_total - event.skipped.length)} more`)),
  ],
};
