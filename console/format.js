// How values are shown. A missing value gives null.
import { make } from "./dom.js";
import { attemptClasses, eventStates, jobStates } from "./rules.js";

const optional = (format) => (value) => (value === null || value === undefined ? null : format(value));

const COUNT_LIMIT = 100000; // commands stop counting here
export const number = optional((value) => value.toLocaleString("en", { maximumFractionDigits: value < 10 ? 2 : 0 }));
export const count = optional((value) => number(value) + (value >= COUNT_LIMIT ? "+" : ""));
export const plural = (value, noun) => `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
export const milliseconds = optional((ms) => (ms < 1000 ? `${Math.round(ms)} ms` : `${(ms / 1000).toFixed(1)} s`));
export const code = optional((text) => make("code", {}, text));

export const duration = optional((seconds) => {
  const units = [[86400, "d"], [3600, "h"], [60, "min"]];
  const [size, name] = units.find(([least]) => seconds >= 2 * least) ?? [1, "s"];
  return `${Math.floor(Math.max(seconds, 0) / size)} ${name}`;
});

export function bytes(size) {
  const step = size < 1024 ? 0 : Math.min(4, Math.floor(Math.log2(size) / 10));
  return `${(size / 1024 ** step).toFixed(step > 0 ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB"][step]}`;
}

export function age(iso) {
  const seconds = (Date.now() - Date.parse(iso)) / 1000;
  return seconds < 0 ? `in ${duration(-seconds)}` : `${duration(seconds)} ago`;
}
export const when = optional((iso) => make("time", { dateTime: iso, title: iso }, age(iso)));
export const clock = (iso, range) =>
  new Date(iso).toLocaleString([], { weekday: range.seconds >= 86400 ? "short" : undefined, hour: "2-digit", minute: "2-digit" });

const tones = new Map(Object.entries({
  ...eventStates, ...jobStates, ...attemptClasses,
  active: "good", paused: "warn", failing: "bad", disabled: "bad",
  ok: "good", critical: "bad", warning: "warn",
  queued: "busy", done: "good", "not captured": "bad",
  following: "good", "first walk": "busy", walk: "busy", stopped: "bad",
  late: "warn", serving: "good", behind: "warn", "turning away": "bad",
}));
// The words for a name that commands use, such as http_4xx or fanned-out.
const spelled = new Map(Object.entries({ dns: "DNS", tls: "TLS", http_4xx: "HTTP 4xx", http_5xx: "HTTP 5xx", sse: "stream" }));
export const words = (name) => spelled.get(name) ?? name.replace(/[_-]/g, " ");
export const state = optional((name) => make("span", { className: `state ${tones.get(name) ?? ""}`, data: { state: name } }, words(name)));
