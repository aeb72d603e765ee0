// The first view: what needs attention, the charts, the queues, the stream, and the processes.
import { address, link } from "./address.js";
import { openBackfills } from "./backfills.js";
import { GAP_SECONDS } from "./chart.js";
import { div, make, section, small, table } from "./dom.js";
import { findings } from "./findings.js";
import { bytes, count, number, state, when } from "./format.js";
import { installationCharts, rangeOf } from "./history.js";
import { streamPanel } from "./stream.js";
import { worstSubscriptions } from "./subscriptions.js";
import { trackedTypes } from "./trackers.js";

const SHOWN = 10; // subscriptions, and backfills

function overTime(history, lastHour, status, range) {
  // The gauges come from status, so they are current even when no dispatcher takes samples.
  const latest = {
    ...lastHour.findLast((sample) => sample.age_seconds <= GAP_SECONDS),
    oldest_due_seconds: status.oldest_due_seconds,
    failing: status.subscriptions_failing,
    backlog: status.events_pending + status.events_retrying + status.jobs_open + status.jobs_waiting + status.jobs_held,
  };
  return installationCharts(history, latest, range);
}

function cards(status, view, states) {
  return states.map((state) => {
    const value = status[`${view}_${state}`];
    const name = `${view} ${state}`;
    const href = address([view], { state: state === "open" ? "ready,running" : state });
    const className = state === "poisoned" && value > 0 ? "card bad" : "card";
    return make("a", { className, href, data: { card: name } }, make("b", {}, count(value)), small(name));
  });
}

/** The totals by health, each of which leads to its list, and the worst few. @param {any} status */
function subscriptions({ health, subscriptions: rows }) {
  const total = health.reduce((sum, it) => sum + it.subscriptions, 0);
  const part = (value, name) => value > 0 && [make("b", {}, number(value)), " ", state(name), " "];
  const totalLink = (it) =>
    link([part(it.subscriptions - it.late, it.health), part(it.late, "late")], ["subscriptions"], { health: it.health });
  return section("Subscriptions",
    make("div", { id: "health", className: "choices" }, health.map(totalLink)),
    worstSubscriptions(rows, SHOWN),
    total > SHOWN && small(`The worst ${SHOWN} of ${number(total)} are shown. `,
      link("Search", ["subscriptions"]), " to find others."));
}

const shards = (process) => Object.entries(process.shards ?? {}).map(([lane, owned]) => `${owned} ${lane}`).join(", ") || null;
const processColumns = [
  ["Process", (it) => div("", it.program, small(`${it.host}, pid ${it.pid}`)), "text"],
  ["Version", (it) => it.version],
  ["Shards", shards],
  ["Started", (it) => when(it.started_at)],
];
const tableColumns = [
  ["Table", (it) => it.table],
  ["Rows, about", (it) => number(it.rows), "number"],
  ["Dead rows", (it) => number(it.dead), "number"],
  ["Size", (it) => bytes(it.bytes), "number"],
];

// The rest of the overview is still useful when doctor fails.
const asFinding = (error) => [{ severity: "warning", problem: "checks failed", subject: "rowbell doctor", detail: error.message }];

export const overview = {
  title: () => "Overview",
  load(read, filters) {
    const range = rangeOf(filters).value;
    const lastHour = read("history");
    const status = read("status", [], { brief: true });
    return Promise.all([status, range === "1h" ? lastHour : read("history", [], { range }), lastHour]);
  },
  loadSlow: (read) => read("doctor", [], { brief: true }).catch(asFinding),
  draw: ([status, history, lastHour], filters, problems) => [
    findings(problems),
    overTime(history, lastHour, status, rangeOf(filters)),
    div("cards",
      cards(status, "events", ["pending", "retrying", "poisoned"]),
      cards(status, "jobs", ["open", "waiting", "held", "poisoned"])),
    streamPanel(status),
    subscriptions(status),
    openBackfills(status.backfills, SHOWN),
    trackedTypes(status.trackers),
    div("columns",
      section("Processes", table("processes", status.processes, processColumns, "No process is running.")),
      section("Largest tables", table("tables", status.tables, tableColumns))),
    small(`Schema version ${status.schema_version}, stream ${status.stream === "on" ? `position ${status.stream_position}` : status.stream}`),
  ],
};
