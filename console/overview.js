// The first view: the last hour, what needs attention, the queues, and the processes.
import { address } from "./address.js";
import { chart, GAP_SECONDS } from "./chart.js";
import { div, make, section, small, table } from "./dom.js";
import { findings } from "./findings.js";
import { bytes, clock, count, duration, milliseconds, number, when } from "./format.js";
import { subscriptionTable } from "./subscriptions.js";

// Each key is a column of `rowbell history`.
const charts = [
  { title: "Oldest due age", format: duration, series: [{ key: "oldest_due_seconds", tone: "busy" }] },
  { title: "Failing endpoints", format: number, series: [{ key: "failing", tone: "bad" }] },
  { title: "Backlog", unit: "events and jobs", format: count, series: [{ key: "backlog", tone: "busy" }] },
  {
    title: "Outcomes per minute",
    format: number,
    series: [{ key: "failed", label: "Failed", tone: "bad" }, { key: "delivered", label: "Delivered", tone: "good" }],
  },
  { title: "Attempt duration, p99", format: milliseconds, series: [{ key: "p99_ms", tone: "busy" }] },
  { title: "Events per second", format: number, series: [{ key: "events_per_second", tone: "busy" }] },
];

const historyColumns = [
  ["Time", (sample) => clock(sample.sampled_at)],
  ...charts.flatMap(({ title, format, series }) =>
    series.map(({ key, label }) => [label ?? title, (sample) => format(sample[key]), "number"])),
];

function lastHour(history, status) {
  // The gauges come from status, so they are current even when no dispatcher takes samples.
  const latest = {
    ...history.findLast((sample) => sample.age_seconds <= GAP_SECONDS),
    oldest_due_seconds: status.oldest_due_seconds,
    failing: status.subscriptions_failing,
    backlog: status.events_pending + status.events_retrying + status.jobs_open + status.jobs_waiting + status.jobs_held,
  };
  return [
    div("charts", charts.map((it) => chart(it, history, latest))),
    make("details", { id: "numbers" },
      make("summary", {}, "Show the charts as a table"),
      section(null, table("history", [...history].reverse(), historyColumns, "No samples yet. A dispatcher takes one every minute."))),
  ];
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
  load: (read) => Promise.all([read("status"), read("doctor").catch(asFinding), read("history")]),
  draw: ([status, problems, history]) => [
    lastHour(history, status),
    findings(problems),
    div("cards",
      cards(status, "events", ["pending", "retrying", "poisoned"]),
      cards(status, "jobs", ["open", "waiting", "held", "poisoned"])),
    section("Subscriptions", subscriptionTable(status.subscriptions, 10)),
    div("columns",
      section("Processes", table("processes", status.processes, processColumns, "No process is running.")),
      section("Largest tables", table("tables", status.tables, tableColumns))),
    small(`Schema version ${status.schema_version}, stream position ${status.stream_position}`),
  ],
};
