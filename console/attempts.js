// The delivery log, and its failures grouped by error.
import { sendNow } from "./actions.js";
import { choices, customerLink, eventLink, exists, link, subscriptionLink } from "./address.js";
import { div, make, section, small, snippet, table } from "./dom.js";
import { code, milliseconds, number, state, when } from "./format.js";
import { filter, listView, ranges } from "./list.js";

export const subscriptionColumn = ["Subscription", (row) =>
  [subscriptionLink(row.subscription), row.customer && small(customerLink(row.customer))]];
export const attemptColumns = [
  ["Result", (row) => state(row.class)],
  ["Status", (row) => row.status, "number"],
  ["Duration", (row) => milliseconds(row.total_ms), "number"],
  ["Attempt", (row) => row.attempt, "number"],
  ["Started", (row) => when(row.started_at)],
  ["Error", (row) => row.error, "text"],
];
const responseColumns = [
  ["Peer", (row) => row.peer],
  ["Response", (row) => (row.hidden ? small("not shown") : code(row.response_head || null)), "text"],
];

/** Shows the attempts of one event with their responses, and once each reason for hiding one. @param {any[]} rows @param {any[]} columns */
export const attemptsWithResponses = (rows, columns) => [
  table("attempts", rows, [...columns, ...responseColumns], "No attempts are logged."),
  [...new Set(rows.map((row) => row.hidden))].map((reason) => reason && small(`Not shown: ${reason}`)),
];

export const hasBody = (job) => ["webhook", "broker", "worker", "pull"].includes(job.kind);
export const readBody = async (read, seq, job) =>
  hasBody(job) && { subscription: job.subscription, ...await read("job show", [job.subscription, seq], { body: true }) };
export const bodySection = (shown) => shown && section(`Body for ${shown.subscription}`, div("body",
  shown.caveat && make("p", {}, make("b", {}, "Note: "), shown.caveat),
  shown.hidden ? make("p", {}, make("b", {}, "Not shown: "), shown.hidden) : snippet(shown.body)));

export const attemptList = listView("attempt", {
  title: "Attempts",
  filters: [filter.subscription, filter.class, filter.code, filter.event],
  columns: [["Event", eventLink], subscriptionColumn, ["Type", (row) => row.type], ...attemptColumns],
  name: (row) => `attempt ${row.attempt} of event ${row.seq} for ${row.subscription}`,
  buttons: (rows) => [sendNow(rows)],
  hint: "An event that has not been tried yet is listed in Jobs.",
});

function failureColumns(filters) {
  const group = (row) => ({ subscription: row.subscription, class: row.class, code: row.code });
  const attempts = (row) => link(number(row.attempts), ["attempts"], { since: "1h", ...filters, ...group(row) });
  // An outage also keeps back jobs that have had no attempt, and so no error.
  const jobs = (row) => [
    div("", link("Undelivered jobs", ["jobs"], { subscription: row.subscription })),
    small(link("Only with this error", ["jobs"], group(row))),
  ];
  return [
    ["Error", (row) => div("", code(row.code), small(row.error)), "text"],
    subscriptionColumn,
    ["Result", (row) => state(row.class)],
    ["Attempts", (row) => (exists(row.subscription) ? attempts(row) : number(row.attempts)), "number"],
    ["First", (row) => when(row.first_at)],
    ["Last", (row) => when(row.last_at)],
    ["Last event", (row) => eventLink({ seq: row.last_seq })],
    ["Jobs", (row) => exists(row.subscription) && jobs(row), "buttons"],
  ];
}

export const failureList = {
  title: () => "Failures",
  filters: [filter.search, filter.subscription, filter.class, filter.type, filter.since, filter.until],
  load: (read, filters) => read("attempt errors", [], filters),
  draw: (rows, filters) => [
    div("above", choices("Time range", ["failures"], filters, "since", ranges, filters.since ?? "1h")),
    section("Grouped by error", table("failures", rows, failureColumns(filters), "No failed attempts match.")),
  ],
};
