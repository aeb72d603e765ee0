// The first view: what needs attention, the charts, the queues, and the processes.
import { address, choices } from "./address.js";
import { chart, GAP_SECONDS } from "./chart.js";
import { div, make, section, small, table } from "./dom.js";
import { findings } from "./findings.js";
import { bytes, clock, count, duration, milliseconds, number, when } from "./format.js";
import { ranges } from "./list.js";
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

const historyColumns = (range) => [
  ["Time", (sample) => clock(sample.sampled_at, range)],
  ...charts.flatMap(({ title, format, series }) =>
    series.map(({ key, label }) => [label ?? title, (sample) => format(sample[key]), "number"])),
];

// An unknown range in the address means the default.
function rangeOf(filters) {
  const [value, label] = ranges.find(([it]) => it === filters.range) ?? ranges.find(([it]) => it === "1h");
  return { value, label, seconds: parseInt(value, 10) * { m: 60, h: 3600, d: 86400 }[value.at(-1)] };
}

function overTime(history, lastHour, status, range) {
  // The gauges come from status, so they are current even when no dispatcher takes samples.
  const latest = {
    ...lastHour.findLast((sample) => sample.age_seconds <= GAP_SECONDS),
    oldest_due_seconds: status.oldest_due_seconds,
    failing: status.subscriptions_failing,
    backlog: status.events_pending + status.events_retrying + status.jobs_open + status.jobs_waiting + status.jobs_held,
  };
  return [
    div("above", choices("Time range", [""], {}, "range", ranges, range.value)),
    div("charts", charts.map((it) => chart(it, history, latest, range))),
    make("details", { id: "numbers" },
      make("summary", {}, "Show the charts as a table"),
      section(null, table("history", [...history].reverse(), historyColumns(range), "No samples yet. A dispatcher takes one every minute."))),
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
  load(read, filters) {
    const range = rangeOf(filters).value;
    const lastHour = read("history");
    return Promise.all([read("status"), read("doctor").catch(asFinding), range === "1h" ? lastHour : read("history", [], { range }), lastHour]);
  },
  draw: ([status, problems, history, lastHour], filters) => [
    findings(problems),
    overTime(history, lastHour, status, rangeOf(filters)),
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
