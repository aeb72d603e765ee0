// The small parts that views are made of.
import { changedAddress } from "./api.js";
import { div, make, snippet } from "./dom.js";

/** @import { Content } from "./dom.js" */
/** @typedef {"good" | "busy" | "warn" | "bad" | "plain"} Tone */

/** @param {Content[]} content */
export const paragraph = (...content) => make("p", {}, content);

/** @param {?string} text */
export const code = (text) => text && make("code", {}, text);

/** @param {Tone} tone @param {string} text */
export const badge = (tone, text) => make("span", { className: `badge ${tone}` }, text);

/** @param {Tone} tone @param {Content[]} content */
export const notice = (tone, ...content) => make("p", { className: `notice ${tone}` }, content);

/** @param {string[]} names */
export const chips = (names) => names.length > 0 && div("chips", names.map(code));

/** @param {string} path @param {Content} content @param {object} [properties] */
export const link = (path, content, properties) =>
  make("a", { href: `#${path}`, data: { key: path }, ...properties }, content);

/**
 * Links that set a parameter of the address.
 * @param {string} name @param {string} chosen @param {string[][]} choices values with their labels
 */
export const segments = (name, chosen, choices) => div("segments", choices.map(([value, label]) =>
  link(changedAddress({ [name]: value }), label, { "aria-current": value === chosen, data: { key: label } })));

/** @param {number} number */
export const count = (number) => number.toLocaleString();

/** A pull endpoint has no URL to be known by. @param {?string} url @param {string} id */
export const nameOf = (url, id) => url ?? `Pull endpoint ${id.slice(0, 9)}`;

/** A URL that wraps after its slashes. @param {string} url */
export const wrapping = (url) => url.split(/(?<=\w\/)/).map((part) => [part, make("wbr")]);

/** @param {Content} title @param {Content} [subtitle] @param {Content[]} buttons */
export const heading = (title, subtitle, ...buttons) =>
  div("heading", div("", make("h1", { tabIndex: -1 }, title), subtitle && paragraph(subtitle)), div("actions", buttons));

/** A time in the reader's zone. @param {?string} [iso] */
export const time = (iso) => iso && make("time", { dateTime: iso, title: iso },
  new Date(iso).toLocaleString([], { month: "short", day: "numeric", hour: "numeric", minute: "2-digit", second: "2-digit" }));

/** Says until when a replaced secret or key works. @param {import("./types.js").Endpoint} endpoint */
export const oldSecretEnd = ({ kind, old_secret_ends_at: end }) =>
  end && paragraph(`The old ${kind === "pull" ? "key" : "secret"} works until `, time(end), ".");

const MINUTES = new Intl.DateTimeFormat([], { month: "short", day: "numeric", hour: "numeric", minute: "2-digit" });

/** A time that is not known to the second. @param {string} iso */
export const minute = (iso) => make("time", { dateTime: iso }, MINUTES.format(Date.parse(iso)));

/** A period in the reader's zone. One of its ends may be open. @param {string} [since] @param {string} [until] */
export function timeRange(since = "", until = "") {
  const [start, end] = [since, until].map(Date.parse);
  if (start < end) return MINUTES.formatRange(start, end);
  return start ? `From ${MINUTES.format(start)}` : end ? `Until ${MINUTES.format(end)}` : since + until;
}

/** Indents JSON. It works on the text, because JSON.parse would round long numbers. @param {string} json */
export function jsonSnippet(json) {
  let depth = 0;
  const newLine = () => "\n".padEnd(1 + 2 * Math.min(depth, 20));
  return snippet(json.replace(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
    switch (token) {
      case "{": case "[": depth++; return token + newLine();
      case "}": case "]": depth--; return newLine() + token;
      case ",": return token + newLine();
      case ":": return ": ";
      default: return token.trim();
    }
  }));
}

/** A box that hides the items that do not contain its text. @param {string} label @param {HTMLElement[]} items */
export function searchBox(label, items) {
  const box = make("input", { type: "search", placeholder: label, "aria-label": label });
  box.oninput = () => {
    for (const item of items) item.hidden = !item.textContent?.toLowerCase().includes(box.value.trim().toLowerCase());
  };
  box.onkeydown = (event) => event.key !== "Enter"; // which would submit a form around it
  return items.length > 8 && box;
}
