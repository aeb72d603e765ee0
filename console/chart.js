// A small SVG chart of a range of time. A missing sample leaves a gap; it is never drawn as zero.
import { div, fill, make, small } from "./dom.js";
import { clock } from "./format.js";

// The drawing's x runs from 0 at the start of the range to WIDTH now. Its y runs from 0 at the peak to HEIGHT at zero.
const WIDTH = 3600;
const HEIGHT = 100;
const MINUTE = 60;
export const GAP_SECONDS = 2.5 * MINUTE;

function svg(tag, attributes, ...children) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  return fill(made, children);
}

function splitAtGaps(samples, step) {
  const runs = [];
  samples.forEach((sample, i) => {
    if (i === 0 || sample.x - samples[i - 1].x > 2.5 * step) runs.push([]);
    runs.at(-1).push(sample);
  });
  return runs;
}

function lines(samples, { key, tone }, scale, step) {
  const yOf = (sample) => HEIGHT - sample[key] * scale;
  return splitAtGaps(samples, step).map((run) => {
    const left = run[0].x - step / 2; // so that a single sample is visible
    const path = `M${left},${yOf(run[0])} ${run.map((sample) => `L${sample.x},${yOf(sample)}`).join(" ")}`;
    return [svg("path", { class: `area ${tone}`, d: `${path} V${HEIGHT} H${left} Z` }), svg("path", { class: `line ${tone}`, d: path })];
  });
}

function stackedBar(sample, series, scale, step) {
  let y = HEIGHT;
  return series.map(({ key, tone }) => {
    const height = sample[key] > 0 ? Math.max(sample[key] * scale, 2) : 0;
    y -= height;
    return svg("rect", { class: `bar ${tone}`, x: sample.x - step * 0.85, y, width: step * 0.7, height });
  });
}

// `series` is [{ key, tone, label }]: one is drawn as a line, several as stacked bars. `history` is oldest first.
// The headline shows `latest`, or the sample under the pointer. `range` is { label, seconds, step }.
export function chart({ title, unit, series, format }, history, latest, range) {
  const known = (sample) => series.every(({ key }) => Number.isFinite(sample[key]));
  const total = (sample) => series.reduce((sum, { key }) => sum + sample[key], 0);
  const samples = history.filter(known).map((sample) => ({ ...sample, x: WIDTH * (1 - sample.age_seconds / range.seconds) }));
  const step = range.step * WIDTH / range.seconds;
  const stacked = series.length > 1;
  // A line ends at the headline's value, which can be a minute newer than the last sample.
  const drawn = known(latest) && !stacked ? [...samples, { ...latest, x: WIDTH }] : samples;
  const peak = Math.max(0, ...[...drawn, latest].filter(known).map(total));
  const scale = HEIGHT / (peak || 1);

  const headline = make("p");
  function describe(sample, note) {
    if (!known(sample)) return fill(headline, make("b", {}, "–"), small("no recent data"));
    const legend = ({ key, tone, label }) => make("small", { className: `key ${tone}` }, `${format(sample[key])} ${label.toLowerCase()}`);
    return fill(headline, make("b", {}, format(total(sample))), stacked && series.map(legend), note && small(note));
  }
  function slot(sample) {
    const area = svg("rect", { class: "slot", x: sample.x - step, width: step, height: HEIGHT });
    area.onpointerenter = () => describe(sample, clock(sample.sampled_at, range));
    area.onpointerleave = () => describe(latest, unit);
    return area;
  }

  const summary = samples.length > 0 || peak > 0 ? `peak ${format(peak)}` : "no samples";
  const frame = { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none" };
  return div("chart",
    make("h2", {}, title),
    describe(latest, unit),
    svg("svg", { ...frame, role: "img", "aria-label": `${title} over the last ${range.label.replace(/^1 /, "")}: ${summary}` },
      stacked ? samples.map((sample) => stackedBar(sample, series, scale, step)) : lines(drawn, series[0], scale, step),
      samples.map(slot)),
    div("axis soft", [`${range.label} ago`, summary, "now"].map((text) => make("span", {}, text))));
}
