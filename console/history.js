// The charts of `rowbell history`, for the installation and for one subscription.
import { choices } from "./address.js";
import { chart, GAP_SECONDS } from "./chart.js";
import { div, make, section, table } from "./dom.js";
import { clock, count, duration, milliseconds, number } from "./format.js";
import { ranges } from "./list.js";

/**
 * @typedef {Record<string, any>} Sample  a row of `rowbell history`
 * @typedef {{ value: string, label: string, seconds: number, step: number }} Range  step: the seconds between samples
 * @typedef {{ title: string, unit?: string, format: (value: number) => unknown,
 *   series: { key: string, tone: string, label?: string }[] }} Chart  each key is a column of a sample
 */

const MINUTE = 60;
const HOUR = 3600;
/** @type {Record<string, number>} */
const UNIT_SECONDS = { m: MINUTE, h: HOUR, d: 24 * HOUR };

const backlog = { title: "Backlog", unit: "jobs", format: count, series: [{ key: "backlog", tone: "busy" }] };
const outcomes = {
  title: "Outcomes per minute",
  format: number,
  series: [{ key: "failed", label: "Failed", tone: "bad" }, { key: "delivered", label: "Delivered", tone: "good" }],
};
const p99 = { title: "Attempt duration, p99", format: milliseconds, series: [{ key: "p99_ms", tone: "busy" }] };
const ofInstallation = [
  { title: "Oldest due age", format: duration, series: [{ key: "oldest_due_seconds", tone: "busy" }] },
  { title: "Failing endpoints", format: number, series: [{ key: "failing", tone: "bad" }] },
  { ...backlog, unit: "events and jobs" },
  outcomes,
  p99,
  { title: "Events per second", format: number, series: [{ key: "events_per_second", tone: "busy" }] },
];

/**
 * Returns the range that the address names. An unknown one means the default.
 * @param {{ range?: string }} filters
 * @returns {Range}
 */
export function rangeOf(filters) {
  const [value, label] = ranges.find(([it]) => it === filters.range) ?? ["1h", "1 hour"];
  const seconds = parseInt(value, 10) * UNIT_SECONDS[value.slice(-1)];
  return { value, label, seconds, step: Math.max(MINUTE, seconds / 60) };
}

/**
 * Shows the choice of range for the view at `path`, the charts, and their numbers as a table.
 * @param {string[]} path @param {Chart[]} charts @param {Sample[]} history @param {Sample} latest @param {Range} range
 */
function chartGroup(path, charts, history, latest, range) {
  const columns = [
    ["Time", (/** @type {Sample} */ sample) => clock(sample.sampled_at, range)],
    ...charts.flatMap(({ title, format, series }) => series.map(({ key, label }) =>
      [label ?? title, (/** @type {Sample} */ sample) => format(sample[key]), "number"])),
  ];
  const empty = "No samples yet. A dispatcher takes one every minute.";
  return [
    div("above", choices("Time range", path, {}, "range", ranges, range.value)),
    div("charts", charts.map((it) => chart({ unit: undefined, ...it }, history, latest, range))),
    make("details", { id: "numbers" },
      make("summary", {}, "Show the charts as a table"),
      section(null, table("history", [...history].reverse(), columns, empty))),
  ];
}

/** @param {Sample[]} history @param {Sample} latest @param {Range} range */
export const installationCharts = (history, latest, range) => chartGroup([""], ofInstallation, history, latest, range);

/**
 * Above an hour, a subscription has one sample for each hour. A kind that logs no attempts has only a backlog.
 * @param {{ name: string, open: number, waiting: number, held: number }} subscription
 * @param {Sample[]} history @param {Range} range @param {boolean} logsAttempts
 */
export function subscriptionCharts({ name, open, waiting, held }, history, range, logsAttempts) {
  const latest = { ...history.filter((it) => it.age_seconds <= GAP_SECONDS).at(-1), backlog: open + waiting + held };
  const charts = logsAttempts ? [outcomes, backlog, p99] : [backlog];
  const step = range.seconds > HOUR ? HOUR : MINUTE;
  return chartGroup(["subscriptions", name], charts, history, latest, { ...range, step });
}
