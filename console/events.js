// The outbox, and one event with where it went and why.
import { poisonedEventButtons, requeue } from "./actions.js";
import { eventLink, link } from "./address.js";
import { attemptColumns, attemptsWithResponses, bodySection, hasBody, readBody, subscriptionColumn } from "./attempts.js";
import { div, make, record, section, small, table } from "./dom.js";
import { code, number, plural, state, when, words } from "./format.js";
import { jobButtons, jobColumns } from "./jobs.js";
import { filter, listView } from "./list.js";
import { eventStates, kindOf } from "./rules.js";
import { objectSection, originFacts, timelineSection } from "./timeline.js";

const SHOWN = 20; // rows in each list of an event's page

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
  ...originFacts(event),
  ["Built", when(event.built_at)],
  ["Fanned out", when(event.fanned_out_at)],
  ["Covered", event.covered],
  ["Fan-out failed", event.fanout_attempts > 0 && plural(event.fanout_attempts, "time")],
  ["Next try", event.state === "retrying" && when(event.retry_at)],
  ["Poisoned", when(event.poisoned_at)],
  ["Last error", event.last_error],
]);

const kindColumn = ["Kind", (row) => row.kind && words(row.kind)];
const detailColumn = ["Detail", (row) => row.detail && div("", row.detail, row.inferred && small("inferred, not recorded")), "text"];

/** @param {unknown[]} rows @param {number} total @param {unknown} [hint] */
const andMore = (rows, total, hint) =>
  total > rows.length && small(`and ${number(total - rows.length)} more. Filter by subscription to see one. `, hint);

function destinations({ seq, fanout, fanout_total, fanned_out_at, covered }, { subscription }) {
  const buttons = (row) => kindOf(row.kind).repairs && div("actions", jobButtons([{ ...row, seq }]));
  const body = (row) => hasBody(row) && link("Show body", ["jobs", row.subscription, seq]);
  const columns = [subscriptionColumn, kindColumn, ...jobColumns, detailColumn, ["Body", body], ["Actions", buttons, "buttons"]];
  const unmatched = subscription ? "It did not go to this subscription." : "No subscription matched it.";
  return [
    table("fanout", fanout, columns, covered ? "Its table sends only net changes." : fanned_out_at ? unmatched : "It is not fanned out."),
    andMore(fanout, fanout_total, link("All undelivered jobs", ["jobs"], { id: seq })),
  ];
}

export const eventDetail = {
  title: ([id]) => `Event ${id}`,
  filters: [filter.subscription],
  async load(read, { subscription }, ids) {
    const options = { subscription: subscription?.trim() || undefined, brief: true, limit: String(SHOWN) };
    const event = await read("event show", ids, options);
    const jobs = event.fanout.filter(hasBody); // several have a link each, because their bodies may differ
    return { ...event, body: jobs.length === 1 && await readBody(read, event.seq, jobs[0]) };
  },
  tools: (event) => poisonedEventButtons([event]),
  draw: (event, filters) => [
    div("columns",
      section(null, facts(event)),
      event.data !== null && section("Data", make("pre", { id: "data" }, JSON.stringify(event.data, null, 2)))),
    timelineSection(event.timeline, event.seq),
    objectSection(event.objects),
    bodySection(event.body),
    section("Fanned out to", destinations(event, filters)),
    section("Attempts",
      attemptsWithResponses(event.attempts, [subscriptionColumn, ...attemptColumns]),
      event.attempts.length === SHOWN && small(`These are the newest ${SHOWN}. `,
        link("All attempts", ["attempts"], { id: event.seq, subscription: filters.subscription }))),
    event.skipped.length > 0 && section("Not sent to",
      table("skipped", event.skipped, [subscriptionColumn, kindColumn, ["Reason", (row) => state(row.reason)], detailColumn]),
      andMore(event.skipped, event.skipped_total)),
  ],
};
