// All subscriptions, and one with its settings and latest attempts.
import { pause, replay, requeue, resume, sendTest } from "./actions.js";
import { customerLink, eventLink, link, subscriptionLink } from "./address.js";
import { attemptColumns } from "./attempts.js";
import { startBackfill, subscriptionBackfills } from "./backfills.js";
import { div, make, record, section, small, table } from "./dom.js";
import { count, duration, number, state, when, words } from "./format.js";
import { rangeOf, subscriptionCharts } from "./history.js";
import { filter, pageLinks } from "./list.js";
import { kindOf } from "./rules.js";
import { chosenOptions, defaultOptions } from "./settings.js";
import { addBroker, addWebhook, changeSubscription, rotateSecret } from "./webhook.js";

const WORST_FIRST = ["disabled", "failing", "paused", "ok"];
const LATE_SECONDS = 60; // as doctor's finding "backlog"

const isLate = (it) => it.health === "ok" && it.oldest_seconds > LATE_SECONDS;
const outage = (it) => [it.health === "failing" ? "since " : "failing since ", when(it.failing_since), it.next_try_at && [", next try ", when(it.next_try_at)]];
const health = (it) => div("",
  state(isLate(it) ? "late" : it.health),
  it.stopped_at && small("since ", when(it.stopped_at)),
  it.failing_since && small(outage(it)),
  (it.failing_since || it.health === "failing") && small(it.last_error));

function jobCount(it, key) {
  if (!it[key]) return make("span", { className: "soft none" }, count(it[key]));
  return link(count(it[key]), ["jobs"], { subscription: it.name, state: key === "open" ? "ready,running" : key });
}

const countColumns = ["Open", "Waiting", "Held", "Poisoned"].map((name) => [name, (it) => jobCount(it, name.toLowerCase()), "number"]);
const columns = [
  ["Name", (it) => div("", make("b", {}, subscriptionLink(it.name)), small(it.url)), "text"],
  ["Customer", (it) => customerLink(it.customer), "text"],
  ["Kind", (it) => words(it.kind)],
  ["Health", health, "text"],
  ["Types", (it) => div("", it.types.join(", "), it.scope && small(`scope ${it.scope}`)), "text"],
  ...countColumns,
  ["Oldest", (it) => duration(it.oldest_seconds), "number"],
];

function subscriptionTable(rows, empty) {
  const hasCustomers = rows.some((it) => it.customer);
  return table("subscriptions", rows, columns.filter(([name]) => hasCustomers || name !== "Customer"), empty);
}

/** Shows at most `most` of the rows, those in trouble first. @param {any[]} rows @param {number} most */
export function worstSubscriptions(rows, most) {
  const rank = (it) => WORST_FIRST.indexOf(it.health);
  const sorted = [...rows].sort((a, b) => rank(a) - rank(b) || Number(isLate(b)) - Number(isLate(a)) || b.poisoned - a.poisoned);
  return subscriptionTable(sorted.slice(0, most), "There are no subscriptions.");
}

export const subscriptionList = {
  title: () => "Subscriptions",
  filters: [
    { ...filter.search, example: "customer, name or URL" },
    { name: "customer", label: "Customer (whole name)", onlyIfSet: true },
    { name: "finding", label: "Finding", onlyIfSet: true },
    { name: "health", label: "Health", choices: WORST_FIRST },
    { name: "all", label: "All builders and trackers", check: true },
    filter.limit,
  ],
  load(read, { search, customer, finding, health, all, limit, after }) {
    const options = { search: search?.trim(), customer, finding, health, all: Boolean(all), limit, after, page: true };
    return read("subscription list", [], Object.fromEntries(Object.entries(options).filter(([, value]) => value)));
  },
  tools: () => [addBroker(), addWebhook()],
  draw: ({ rows, next }, filters) => [
    section(null, subscriptionTable(rows, filters.after ? "There are no more." : "No subscriptions match.")),
    pageLinks("subscriptions", filters, next),
  ],
};

const delivery = (it) => record([
  ["Health", health(it)],
  ["Last success", when(it.last_success_at)],
  ["Last failure", when(it.last_failure_at)],
  ...countColumns.map(([name, content]) => [`${name} jobs`, content(it)]),
]);

const settings = (it) => record([
  ["Kind", words(it.kind)],
  ["Customer", customerLink(it.customer)],
  ["Managed by", it.file && `rowbell.yaml (name: '${it.file}')`],
  ...chosenOptions(it.options),
  ["Types", it.options.length === 0 && it.types.join(", ")], // the stream has no options
  ["Secret", it.signs_with],
  ["Owner", it.owner],
  ["Created", when(it.created_at)],
]);

const walkColumns = [
  ["Table", (walk) => walk.table],
  ["Phase", (walk) => state(walk.phase)],
  ["Rows done", (walk) => number(walk.rows_done), "number"],
  ["Refused", (walk) => number(walk.refused), "number"],
  ["Updated", (walk) => when(walk.updated_at)],
];

export const subscriptionDetail = {
  title: ([name]) => name,
  async load(read, filters, [name]) {
    const it = await read("subscription show", [name]);
    // The stream logs no attempts. The time limit keeps the search short for a quiet subscription.
    const log = kindOf(it.kind).repairs && await read("attempt list", [], { subscription: name, since: "1d", limit: "10", page: true });
    const history = await read("history", [], { subscription: name, range: rangeOf(filters).value });
    return { it, log, history, walks: it.kind === "index" && await read("index status", [name]) };
  },
  tools: ({ it }) => kindOf(it.kind).repairs && [
    it.next_try_at && requeue("Try again now", "job", { subscription: it.name, state: "waiting" }),
    it.poisoned > 0 && requeue("Requeue poisoned", "job", { subscription: it.name }),
    it.kind === "webhook" && [sendTest(it.name), changeSubscription(it), rotateSecret(it.name)],
    it.kind === "broker" && [sendTest(it.name), changeSubscription(it)],
    kindOf(it.kind).replays && [replay(it), startBackfill(it)],
    it.state === "active" ? pause(it.name) : resume(it.name),
  ],
  draw: ({ it, log, history, walks }, filters) => [
    div("columns", section("Delivery", delivery(it)), section("Settings", settings(it), defaultOptions(it.options))),
    subscriptionBackfills(it),
    walks && section("Rebuilds", table("walks", walks, walkColumns, "No table has been indexed yet.")),
    subscriptionCharts(it, history, rangeOf(filters), Boolean(log)),
    log && [
      section("Latest attempts", table("log", log.rows, [["Event", eventLink], ...attemptColumns], "No recent attempts.")),
      div("actions",
        kindOf(it.kind).replays && link("Its event types", ["types"], { subscription: it.name }),
        link("All attempts", ["attempts"], { subscription: it.name }),
        link("Failures by error", ["failures"], { subscription: it.name })),
    ],
  ],
};
