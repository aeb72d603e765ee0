// The steps from an application's write to its deliveries, and the object events that were made from a change.
import { eventLink, link, subscriptionLink } from "./address.js";
import { div, make, section, small, table } from "./dom.js";
import { code, state, when } from "./format.js";

/** @typedef {{ at: string, seconds: number | null, total: number, step: string, subscription: string | null,
 *              event: number, open: boolean, detail: string | null }} Step */

const tones = new Map([["attempt", "busy"], ["retry", "bad"], ["poisoned", "bad"]]);

/** Unlike an age, it keeps the second unit. @param {number} seconds */
function length(seconds) {
  if (seconds < 1) return `${Math.round(seconds * 1000)} ms`;
  if (seconds < 60) return `${seconds.toFixed(1)} s`;
  const [size, name, part, partName] = seconds < 3600 ? [60, "min", 1, "s"]
    : seconds < 86400 ? [3600, "h", 60, "min"] : [86400, "d", 3600, "h"];
  return `${Math.floor(seconds / size)} ${name} ${Math.floor(seconds % size / part)} ${partName}`;
}

/** @param {Step} step @param {number} whole the seconds that the full width stands for */
function bar(step, whole) {
  const share = (/** @type {number} */ seconds) => `${100 * Math.max(seconds, 0) / whole}%`;
  const made = make("span", { className: `${tones.get(step.step) ?? "warn"} ${step.open ? "open" : ""}` });
  made.style.flexBasis = share(step.seconds ?? 0);
  const before = make("i");
  before.style.flexBasis = share(step.total - (step.seconds ?? 0));
  return make("div", { className: "span", "aria-hidden": "true" }, before, made);
}

/** @param {Step[]} steps @param {number} seq the event of the page */
export function timelineSection(steps, seq) {
  const whole = Math.max(...steps.map((step) => step.total), 0.001);
  /** @param {Step} step */
  const cause = (step) => [step.detail, step.step === "write" && step.event !== seq && [" in ", link(`event ${step.event}`, ["events", step.event])]];
  return section("Timeline", table("timeline", steps, [
    ["Step", (/** @type {Step} */ step) => make("b", {}, step.step)],
    ["For", (/** @type {Step} */ step) => step.subscription && subscriptionLink(step.subscription)],
    ["Duration", (/** @type {Step} */ step) =>
      (step.seconds === null ? when(step.at) : length(step.seconds) + (step.open ? " so far" : "")), "number"],
    ["Since the write", (/** @type {Step} */ step) => (step.seconds === null ? null : length(step.total)), "number"],
    ["Cause", cause, "text soft whole"],
    ["Span", (/** @type {Step} */ step) => (step.seconds === null ? "" : bar(step, whole)), "spans whole"],
  ]));
}

/** The pairs for a record. @param {{ trace: string | null, made_from: number | null }} event */
export const originFacts = ({ trace, made_from }) => [
  ["Trace", trace && [code(trace), small(link("All its events", ["events"], { search: trace.split("-")[1] }))]],
  ["Made from", made_from && eventLink({ seq: made_from })],
];

/** @param {any[]} rows */
export const objectSection = (rows) => rows.length > 0 && section("Object events", table("objects", rows, [
  ["Event", (/** @type {any} */ row) => (row.seq ? eventLink(row) : state(row.reason))],
  ["Type", (/** @type {any} */ row) => row.type],
  ["Subject", (/** @type {any} */ row) => row.subject, "text"],
  ["Builder", (/** @type {any} */ row) => subscriptionLink(row.builder)],
  ["Detail", (/** @type {any} */ row) => row.detail && div("", row.detail, row.inferred && small("inferred, not recorded")), "text"],
]));
