// Where events come from: the published tables and the event types.
import { link } from "./address.js";
import { div, make, section, small, table } from "./dom.js";
import { number, state, words } from "./format.js";
import { filter } from "./list.js";

/**
 * The rows of `table list` and `type list`.
 * @typedef {{ relation: string, name: string, key: ?string[], webhook: boolean, found: boolean, file: ?string,
 *   options: ?Record<string, unknown> }} Published
 * @typedef {{ type: string, kind: string, table: ?string, webhook: boolean, has_schema: boolean,
 *   description: ?string }} EventType
 * @typedef {import("./timers.js").Read} Read
 * @typedef {Record<string, string>} Filters
 */

const SHOWN = 200;

/** @param {unknown} value */
const text = (value) => (typeof value === "boolean" ? (value ? "yes" : "no") : [value].flat().join(", "));

/**
 * Shows the first rows in which some text contains `search`.
 * @param {string} id @param {object[]} rows @param {unknown[]} columns @param {string} search
 */
function searchedTable(id, rows, columns, search = "") {
  const wanted = search.trim().toLowerCase();
  const found = rows.filter((row) =>
    Object.values(row).some((value) => typeof value === "string" && value.toLowerCase().includes(wanted)));
  return section(null,
    table(id, found.slice(0, SHOWN), columns, `No ${id} match.`),
    found.length > SHOWN && small(`${SHOWN} of ${number(found.length)} are shown. Search to find others.`));
}

/** Returns a line for each option that has no column, so a new option appears by itself. @param {Published} it */
function otherOptions({ options }) {
  const others = Object.entries(options ?? {}).filter(([key]) => !["name", "key", "webhook"].includes(key));
  if (others.length === 0) return null;
  return others.map(([key, value]) => div("", make("span", { className: "soft" }, words(key)), ` ${text(value)}`));
}

/** @type {[string, (published: Published) => unknown, string?][]} */
const tableColumns = [
  ["Table", (it) => [make("b", {}, it.relation), !it.found && [" ", state("not captured")]], "text whole"],
  ["Events", (it) => link(`${it.name}.*`, ["events"], { type: `${it.name}.*` }), "text labelled"],
  ["Key", (it) => it.key?.join(", ") || null, "labelled"],
  ["Webhooks", (it) => text(it.webhook), "labelled"],
  ["File", (it) => it.file, "labelled"],
  ["Options", otherOptions, "text whole"],
];

export const tableList = {
  title: () => "Published tables",
  filters: [filter.search],
  load: (/** @type {Read} */ read) => read("table list", []),
  /** @param {Published[]} rows @param {Filters} filters */
  draw: (rows, { search }) => searchedTable("tables", rows, tableColumns, search),
};

/** @type {[string, (type: EventType) => unknown, string?][]} */
const typeColumns = [
  ["Type", (it) => [make("b", {}, link(it.type, ["events"], { type: it.type })), small(it.description)], "text whole"],
  ["Kind", (it) => it.kind, "labelled"],
  ["Table", (it) => it.table && link(it.table, ["tables"], { search: it.table }), "labelled"],
  ["Webhooks", (it) => text(it.webhook), "labelled"],
  ["Schema", (it) => text(it.has_schema), "labelled"],
];

export const typeList = {
  title: () => "Event types",
  filters: [filter.search, filter.subscription],
  /** @param {Read} read @param {Filters} filters */
  load: (read, { subscription }) => read("type list", [], { subscription: subscription?.trim() || undefined }),
  /** @param {EventType[]} rows @param {Filters} filters */
  draw: (rows, { search }) => searchedTable("types", rows, typeColumns, search),
};
