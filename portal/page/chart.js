// The chart of an endpoint's deliveries and failures. A click on a bar narrows the list of attempts to its time.
import { changedAddress, endpointPath, request, withQuery } from "./api.js";
import { div, fill, make } from "./dom.js";
import { count, segments, timeRange } from "./parts.js";

/** @import { Content } from "./dom.js" */
/** @import { List, Step } from "./types.js" */

const HEIGHT = 96;
const LEAST_HEIGHT = 3; // so that one failure shows beside thousands of deliveries

/**
 * The axis has a label at each step where `part` changes.
 * @type {Record<string, { label: string, format: Intl.DateTimeFormatOptions, part: (time: Date) => number }>}
 */
const PERIODS = {
  hour: { label: "Last hour", format: { timeStyle: "short" }, part: (time) => Math.floor(time.getMinutes() / 10) },
  day: { label: "24 hours", format: { hour: "numeric" }, part: (time) => Math.floor(time.getHours() / 4) },
  week: { label: "7 days", format: { weekday: "short" }, part: (time) => time.getDay() },
};

/** @param {string} tag @param {Record<string, string | number>} attributes @param {Content[]} children */
function shape(tag, attributes, ...children) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, `${value}`);
  return fill(made, children);
}

/** @param {Step[]} steps @param {"succeeded" | "failed"} outcome */
const total = (steps, outcome) => steps.reduce((sum, step) => sum + step[outcome], 0);

/** @param {Step[]} steps @param {"succeeded" | "failed"} outcome */
function totalInWords(steps, outcome) {
  const about = steps.some((step) => !step.exact && step[outcome] > 0) ? "about " : "";
  return `${about}${count(total(steps, outcome))} ${outcome === "failed" ? "failed" : "delivered"}`;
}

/** @param {Step} step */
const stepInWords = (step) =>
  `${timeRange(step.since, step.until)}: ${totalInWords([step], "succeeded")}, ${totalInWords([step], "failed")}`;

/** Returns a round number at or above this one, whose half is whole. @param {number} most */
function roundedUp(most) {
  const unit = 10 ** Math.floor(Math.log10(Math.max(most, 1)));
  return unit * ([2, 4, 6, 8].find((factor) => factor * unit >= most) ?? 10);
}

/** Failures stand at the bottom, and are striped for those who cannot tell red from green. */
const stripes = () => shape("pattern",
  { id: "stripes", width: 5, height: 5, patternUnits: "userSpaceOnUse", patternTransform: "rotate(45)" },
  shape("rect", { width: 5, height: 5 }), shape("rect", { width: 1, height: 5, class: "gap" }));

/** @param {Step[]} steps @param {string} period @param {Record<string, string>} query */
function picture(steps, period, query) {
  const { format, part } = PERIODS[period];
  const top = roundedUp(Math.max(...steps.map((step) => step.succeeded + step.failed)));
  /** @param {number} place in steps */
  const across = (place) => `${(100 * place / steps.length).toFixed(2)}%`;
  /** @param {number} number */
  const heightOf = (number) => number && Math.max(HEIGHT * number / top, LEAST_HEIGHT);

  const grid = [0, top / 2, top].map((number) => {
    const y = HEIGHT - heightOf(number);
    return [shape("line", { x2: "100%", y1: y, y2: y }),
      shape("text", { x: -8, y: y + 4 }, number.toLocaleString([], { notation: "compact" }))];
  });
  const axis = steps.map(({ since }, i) => i > 0 && part(new Date(since)) !== part(new Date(steps[i - 1].since)) &&
    shape("text", { x: across(i), y: HEIGHT + 18 }, new Date(since).toLocaleString([], format)));
  const bars = steps.map((step, i) => {
    const { since, until } = step, failed = heightOf(step.failed), succeeded = heightOf(step.succeeded);
    const column = { x: across(i + 0.18), width: across(0.64), rx: 1.5 };
    const isChosen = since === query.since && until === query.until;
    const bar = shape("g", { class: isChosen ? "step chosen" : "step" }, shape("title", {}, stepInWords(step)),
      shape("rect", { x: across(i), width: across(1), height: HEIGHT, class: "ground" }),
      shape("rect", { ...column, y: HEIGHT - failed, height: failed, fill: "url(#stripes)" }),
      shape("rect", { ...column, y: HEIGHT - failed - succeeded - (failed && 1), height: succeeded, class: "good" }));
    bar.onclick = () => (location.hash = changedAddress(isChosen ? { since: null, until: null } : { since, until }));
    return bar;
  });
  return shape("svg", { height: HEIGHT + 22, "aria-hidden": "true" },
    stripes(), shape("g", { class: "grid" }, grid), shape("g", { class: "axis" }, axis), bars);
}

/** Screen readers get a list instead of the picture. @param {string} id @param {Record<string, string>} query */
export async function chart(id, query) {
  const period = Object.hasOwn(PERIODS, query.period) ? query.period : "day";
  /** @type {List<Step>} */
  const { data } = await request("GET", withQuery(`${endpointPath(id)}/history`, { period }));
  const busy = data.filter((step) => step.succeeded + step.failed > 0);
  return div("chart",
    div("toolbar",
      div("legend", make("h2", {}, "Activity"),
        make("span", { className: "good" }, totalInWords(data, "succeeded")),
        make("span", { className: "bad" }, totalInWords(data, "failed"))),
      segments("period", period, Object.entries(PERIODS).map(([value, { label }]) => [value, label]))),
    div("plot", picture(data, period, query)),
    busy.length > 0 && make("ul", { className: "unseen" }, busy.map((step) => make("li", {}, stepInWords(step)))));
}
