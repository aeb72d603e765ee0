// What the lists share: filters, which are the flags of the list commands, and pages.
import { address, choices } from "./address.js";
import { div, make, section } from "./dom.js";
import { attemptClasses } from "./rules.js";
import { selectableTable } from "./selection.js";

export const filter = {
  search: { name: "search", label: "Search", example: "id, trace or key" },
  subscription: { name: "subscription", label: "Subscription" },
  event: { name: "id", label: "Event", onlyIfSet: true },
  class: { name: "class", label: "Result", choices: Object.keys(attemptClasses) },
  code: { name: "code", label: "Error code" },
  type: { name: "type", label: "Type", example: "posts.*" },
  subject: { name: "subject", label: "Subject", example: "posts/42" },
  scope: { name: "scope", label: "Scope" },
  since: { name: "since", label: "Since", example: "1h" },
  until: { name: "until", label: "Until", example: "10m" },
  limit: { name: "limit", label: "Rows", example: "50", choices: ["10", "200"] },
};

export const ranges = [["15m", "15 min"], ["1h", "1 hour"], ["6h", "6 hours"], ["24h", "1 day"], ["7d", "7 days"]];

// The filters without those that only affect the display. An action on all matching rows takes these.
const criteria = ({ after, limit, ...others }) => others;

/** Links to other pages. @param {string} view @param {Record<string, string>} filters @param {?string} next */
export function pageLinks(view, filters, next) {
  const page = (label, after) =>
    make("a", { className: "button", href: address([view], { ...filters, after }) }, label);
  return div("actions", filters.after && page("First page"), next && page("Next page", next));
}

// Returns a view. `noun` is "event", "job" or "attempt"; `name` and `buttons` are those of selectableTable.
// `hint` is optional, and follows the text of an empty list.
// `tabs` is optional: { load(read, filters), draw(data, filters) } for more choices above the list.
export function listView(noun, { title, filters: fields, columns, tools, name, buttons, tabs, hint = "" }) {
  const id = `${noun}s`;
  return {
    title: () => title,
    filters: [filter.search, ...fields, filter.type, filter.subject, filter.since, filter.until, filter.limit],
    async load(read, filters) {
      const [page, tabData] = await Promise.all([read(`${noun} list`, [], { ...filters, page: true }), tabs?.load(read, filters)]);
      return { ...page, tabData };
    },
    tools: ({ rows }, filters) => rows.length > 0 && tools?.(criteria(filters)),
    draw({ rows, next, tabData }, filters) {
      // A search stops after a few seconds, so an empty page is not always the last one.
      const empty = next ? "Nothing found yet. The next page continues the search." : `No ${id} match. ${hint}`.trim();
      return [
        div("above", tabs?.draw(tabData, filters), choices("Time range", [id], filters, "since", [[undefined, "Any time"], ...ranges])),
        section(null, selectableTable(id, rows, columns, { empty, name, buttons })),
        pageLinks(id, filters, next),
      ];
    },
  };
}
