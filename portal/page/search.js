// Finds attempts: the filters of the list, and the requests of a search.
import { Problem, changedAddress, endpointPath, request, withQuery } from "./api.js";
import { button, choiceOf, field, input, localTime, openDialog, select } from "./controls.js";
import { div, make } from "./dom.js";
import { link, segments, timeRange } from "./parts.js";

/** @import { Attempt, EventType, List, Session } from "./types.js" */
/** @typedef {List<Attempt> & { reached_at?: ?string }} Found */

const PAGE_SIZE = 20;
// One load searches for this long. The page then shows how far it has come, and pauses to keep the customer's rate.
const SEARCH_MS = 500, SEARCH_REQUESTS = 10;
export const FILTERS = ["failed", "event", "batch", "subject", "type", "since", "until", "cursor"];

// The fourth group tells an event's id from a row's key that is a UUID: it holds the top bits of a counter.
const EVENT_ID = /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-8000-[0-9a-f]{12}$/i;
const BATCH_ID = /^batch_[0-9a-f]{32}$/i;

/** The latest search that took several requests. @type {?Found & { session: Session, address: string }} */
let search = null;

/** True if the page is not full, and there are older attempts to look at. @param {Found} found */
export const isUnfinished = ({ data, next_cursor }) => Boolean(next_cursor) && data.length < PAGE_SIZE;

/** @param {Attempt[]} newer @param {Attempt[]} older */
const joined = (newer, older) => [...newer, ...older.filter(({ id }) => !newer.some((other) => other.id === id))];

/**
 * Returns a page of attempts. The API looks at a part of them in each request, so a search can last for several loads.
 * Each load renews the newest part, and then goes on where the last one has stopped.
 * @param {Session} session @param {string} id of the endpoint @param {Record<string, string>} query
 * @returns {Promise<Found>}
 */
export async function findAttempts(session, id, query) {
  const filters = Object.fromEntries(FILTERS.map((name) => [name, query[name]]));
  /** @param {number} limit @param {?string} cursor */
  const addressOf = (limit, cursor) =>
    withQuery(`${endpointPath(id)}/attempts`, { ...filters, cursor, limit: `${limit}` });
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

/** @param {Record<string, string>} query */
function idBox({ event, batch, subject }) {
  const label = "Subject, event ID or batch ID", shown = event ?? batch ?? subject;
  const box = input("find", shown,
    { type: "search", placeholder: label, "aria-label": label, data: { key: label, shown } });
  box.onchange = () => {
    const text = box.value.trim(), name = EVENT_ID.test(text) ? "event" : BATCH_ID.test(text) ? "batch" : "subject";
    location.hash = changedAddress({ event: null, batch: null, subject: null, [name]: text });
  };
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
  openDialog("Filter the attempts", [
    field("Event type", select("type", [["", "All types"], ...[...types].map(choiceOf)], type)),
    div("pair", field("From", timeInput("since")), field("Until", timeInput("until"))),
  ], { submit: { label: "Apply", action } });
}

/** @param {string} text @param {Record<string, null>} without */
const removable = (text, without) =>
  link(changedAddress(without), text, { className: "filter", "aria-label": `Remove the filter ${text}` });

/** @param {Record<string, string>} query */
export function filterBar(query) {
  const { failed = "", type, since, until } = query;
  return div("filters",
    div("toolbar", make("h2", {}, "Attempts"), div("actions", idBox(query), button("Filter", chooseFilters),
      segments("failed", failed, [["", "All"], ["false", "Succeeded"], ["true", "Failed"]]))),
    div("actions", type && removable(type, { type: null }),
      (since || until) && removable(timeRange(since, until), { since: null, until: null })));
}
