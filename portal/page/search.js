// Finds events and attempts: the filters of a list, the requests of a search, and the links to its pages.
import { Problem, changedAddress, request, withQuery } from "./api.js";
import { button, choiceOf, field, input, localTime, openDialog, select } from "./controls.js";
import { div, make } from "./dom.js";
import { link, segments, time, timeRange } from "./parts.js";

/** @import { EventType, List, Session } from "./types.js" */
/**
 * `emptiness` says why a page has no rows, if the reason is not that nothing matches.
 * @template Item @typedef {List<Item> & { reached_at?: ?string, emptiness?: string }} Page
 */
/** @typedef {Page<{ id: string }>} Found */

const PAGE_SIZE = 20;
// One load searches for this long. The page then shows how far it has come, and pauses to keep the customer's rate.
const SEARCH_MS = 500, SEARCH_REQUESTS = 10;

// The fourth group tells an event's id from a row's key that is a UUID: it holds the top bits of a counter.
const EVENT_ID = /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-8000-[0-9a-f]{12}$/i;
const BATCH_ID = /^batch_[0-9a-f]{32}$/i;

/** The latest search that took several requests. @type {?(Found & { session: Session, address: string })} */
let search = null;

/** True if the page is not full, and there are older rows to look at. @param {Found} found */
const isUnfinished = ({ data, next_cursor }) => Boolean(next_cursor) && data.length < PAGE_SIZE;

/** @param {Found["data"]} newer @param {Found["data"]} older */
const joined = (newer, older) => [...newer, ...older.filter(({ id }) => !newer.some((other) => other.id === id))];

/**
 * Returns a page of a list. The API looks at a part of it in each request, so a search can last for several loads.
 * Each load renews the newest part, and then goes on where the last one has stopped.
 * @param {Session} session @param {string} path @param {Record<string, string>} filters
 * @returns {Promise<Found>}
 */
async function searchOn(session, path, filters) {
  /** @param {number} limit @param {?string} cursor */
  const addressOf = (limit, cursor) => withQuery(path, { ...filters, cursor, limit: `${limit}` });
  const address = addressOf(PAGE_SIZE, filters.cursor);
  /** @type {Found} */
  const newest = await request("GET", address);
  if (!isUnfinished(newest)) return newest;

  const earlier = search?.session === session && search.address === address ? search : newest;
  const mine = search = { ...earlier, data: joined(newest.data, earlier.data), session, address };
  const stopAt = Date.now() + SEARCH_MS;
  for (let i = 0; i < SEARCH_REQUESTS && Date.now() < stopAt && search === mine && isUnfinished(mine); i++) {
    const next = await request("GET", addressOf(PAGE_SIZE - mine.data.length, mine.next_cursor ?? null));
    Object.assign(mine, next, { data: joined(mine.data, next.data) });
  }
  return mine;
}

/**
 * @param {Session} session @param {string} path @param {string[]} names of the list's filters @param {Record<string, string>} query
 * @returns {Promise<Page<any>>}
 */
export async function findPage(session, path, names, query) {
  try {
    const found = await searchOn(session, path, Object.fromEntries(names.map((name) => [name, query[name]])));
    return isUnfinished(found) ? { ...found, emptiness: "Nothing found so far." } : found;
  } catch (error) {
    if (!(error instanceof Problem && error.status === 422)) throw error;
    return { data: [], emptiness: error.message }; // the filters stay, so that they can be corrected
  }
}

/**
 * Says what a list without rows was searched for, or returns "" if it has no filter.
 * @param {string} rows their name @param {Record<string, string>} query @param {string} [words]
 */
export function nothingFound(rows, { failed, type, since, until, cursor }, words) {
  const filters = [
    words && `with “${words}” as the key, the subject, the type or the ID`,
    type && `of the type ${type}`,
    failed && (failed === "true" ? "that failed" : "that succeeded"),
    (since || until) && `in this period: ${timeRange(since, until)}`,
    cursor && "before those of the last page",
  ].filter(Boolean);
  return filters.length > 0 ? `We have no ${rows} ${filters.join(", ")}.` : "";
}

/** @param {Found} page @param {Record<string, string>} query */
export const pager = (page, query) => div("pages actions",
  isUnfinished(page) && div("searching", make("progress", { "aria-label": "Searching" }),
    page.reached_at ? ["Searched back to ", time(page.reached_at)] : "Searching"),
  query.cursor && link(changedAddress({}), "Newest", { className: "button" }),
  page.next_cursor && !isUnfinished(page) &&
    link(changedAddress({ cursor: page.next_cursor }), "Older", { className: "button", data: { key: "Older" } }));

/** @param {string} label @param {string | undefined} shown @param {(text: string) => Record<string, ?string>} filtersOf */
function findBox(label, shown, filtersOf) {
  const box = input("find", shown, { type: "search", placeholder: label, "aria-label": label, data: { key: label, shown } });
  const find = () => { location.hash = changedAddress(filtersOf(box.value.trim())); };
  box.onchange = find;
  box.oninput = () => { if (box.value === "" && shown) find(); };
  return box;
}

async function chooseFilters() {
  /** @type {List<EventType>} */
  const { data } = await request("GET", "/types");
  const query = new URLSearchParams(location.hash.split("?")[1]), type = query.get("type");
  const types = new Set([...data.map((it) => it.type), "rowbell.test", ...type ? [type] : []]);
  /** @param {string} name */
  const timeInput = (name) => input(name, localTime(Date.parse(query.get(name) ?? "")), { type: "datetime-local" });
  /** @param {FormData} values */
  async function action(values) {
    const [since, until] = ["since", "until"].map((name) => new Date(`${values.get(name)}`).toJSON());
    if (since && until && until <= since) throw new Problem("The end must be after the start.", { field: "until" });
    location.hash = changedAddress({ type: `${values.get("type")}`, since, until });
  }
  openDialog("Filter the list", [
    field("Event type", select("type", [["", "All types"], ...[...types].map(choiceOf)], type)),
    div("pair", field("From", timeInput("since")), field("Until", timeInput("until"))),
  ], { submit: { label: "Apply", action } });
}

/** @param {string} text @param {Record<string, null>} without */
const removable = (text, without) =>
  link(changedAddress(without), text, { className: "filter", "aria-label": `Remove the filter ${text}` });

/** @param {string} title @param {Record<string, string>} query @param {HTMLElement} box @param {HTMLElement} [more] */
const filterBar = (title, { type, since, until }, box, more) => div("filters",
  div("toolbar", make("h2", {}, title), div("actions", box, button("Filter", chooseFilters), more)),
  div("actions", type && removable(type, { type: null }),
    (since || until) && removable(timeRange(since, until), { since: null, until: null })));

/** @param {Record<string, string>} query */
export const eventFilterBar = (query) =>
  filterBar("Newest first", query, findBox("Key, subject, type or ID", query.search, (text) => ({ search: text })));

/** @param {Record<string, string>} query */
export const attemptFilterBar = (query) => filterBar("Attempts", query,
  findBox("Subject, event ID or batch ID", query.event ?? query.batch ?? query.subject, (text) =>
    ({ event: null, batch: null, subject: null, [EVENT_ID.test(text) ? "event" : BATCH_ID.test(text) ? "batch" : "subject"]: text })),
  segments("failed", query.failed ?? "", [["", "All"], ["false", "Succeeded"], ["true", "Failed"]]));
