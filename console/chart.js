// A small SVG chart of the last hour. A missing sample leaves a gap; it is never drawn as zero.
import { div, fill, make, small } from "./dom.js";
import { clock } from "./format.js";

// The drawing's x is seconds since an hour ago. Its y runs from 0 at the peak to HEIGHT at zero.
const HOUR = 3600;
const STEP = 60;
const HEIGHT = 100;
export const GAP_SECONDS = 2.5 * STEP;

function svg(tag, attributes, ...children) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  return fill(made, children);
}

const xOf = (sample) => HOUR - sample.age_seconds;

function splitAtGaps(samples) {
  const runs = [];
  samples.forEach((sample, i) => {
    if (i === 0 || xOf(sample) - xOf(samples[i - 1]) > GAP_SECONDS) runs.push([]);
    runs.at(-1).push(sample);
  });
  return runs;
}

function lines(samples, { key, tone }, scale) {
  const yOf = (sample) => HEIGHT - sample[key] * scale;
  return splitAtGaps(samples).map((run) => {
    const left = xOf(run[0]) - STEP / 2; // so that a single sample is visible
    const path = `M${left},${yOf(run[0])} ${run.map((sample) => `L${xOf(sample)},${yOf(sample)}`).join(" ")}`;
    return [svg("path", { class: `area ${tone}`, d: `${path} V${HEIGHT} H${left} Z` }), svg("path", { class: `line ${tone}`, d: path })];
  });
}

function stackedBar(sample, series, scale) {
  let y = HEIGHT;
  return series.map(({ key, tone }) => {
    const height = sample[key] > 0 ? Math.max(sample[key] * scale, 2) : 0;
    y -= height;
    return svg("rect", { class: `bar ${tone}`, x: xOf(sample) - STEP * 0.85, y, width: STEP * 0.7, height });
  });
}

// `series` is [{ key, tone, label }]: one is drawn as a line, several as stacked bars. `history` is oldest first.
// The headline shows `latest`, or the sample under the pointer.
export function chart({ title, unit, series, format }, history, latest) {
  const known = (sample) => series.every(({ key }) => Number.isFinite(sample[key]));
  const total = (sample) => series.reduce((sum, { key }) => sum + sample[key], 0);
  const samples = history.filter(known);
  const peak = Math.max(0, ...samples.map(total));
  const scale = HEIGHT / (peak || 1);
  const stacked = series.length > 1;

  const headline = make("p");
  function describe(sample, note) {
    if (!known(sample)) return fill(headline, make("b", {}, "–"), small("no recent data"));
    const legend = ({ key, tone, label }) => make("small", { className: `key ${tone}` }, `${format(sample[key])} ${label.toLowerCase()}`);
    return fill(headline, make("b", {}, format(total(sample))), stacked && series.map(legend), note && small(note));
  }
  function slot(sample) {
    const area = svg("rect", { class: "slot", x: xOf(sample) - STEP, width: STEP, height: HEIGHT });
    area.onpointerenter = () => describe(sample, clock(sample.sampled_at));
    area.onpointerleave = () => describe(latest, unit);
    return area;
  }

  const summary = samples.length > 0 ? `peak ${format(peak)}` : "no samples";
  const frame = { viewBox: `0 0 ${HOUR} ${HEIGHT}`, preserveAspectRatio: "none" };
  return div("chart",
    make("h2", {}, title),
    describe(latest, unit),
    svg("svg", { ...frame, role: "img", "aria-label": `${title} over the last hour: ${summary}` },
      stacked ? samples.map((sample) => stackedBar(sample, series, scale)) : lines(samples, series[0], scale),
      samples.map(slot)),
    div("axis soft", ["1 h ago", summary, "now"].map((text) => make("span", {}, text))));
}
