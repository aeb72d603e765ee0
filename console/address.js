// The page's address: #/view/id?filter=value. Every view and filter can be bookmarked.
import { make } from "./dom.js";

export function address(path, filters = {}) {
  const query = String(new URLSearchParams(Object.entries(filters).filter(([, value]) => value)));
  return `#/${path.map(encodeURIComponent).join("/")}${query && `?${query}`}`;
}

// Returns { path: [view, ...ids], filters }.
export function currentAddress() {
  const [path, query] = location.hash.replace(/^#\/?/, "").split("?");
  try {
    return { path: path.split("/").map(decodeURIComponent), filters: Object.fromEntries(new URLSearchParams(query)) };
  } catch {
    return { path: [path], filters: {} }; // invalid percent-encoding
  }
}

export const link = (label, path, filters) => make("a", { href: address(path, filters) }, label);

// A row of links that each set one filter. A choice is [value, content]; `current` is the value in force.
export function choices(label, path, filters, name, all, current = filters[name]) {
  const choice = ([value, content]) =>
    make("a", { href: address(path, { ...filters, after: undefined, [name]: value }), ariaCurrent: value === current ? "true" : undefined,
      data: { key: `${name} ${value}` } }, content);
  return make("div", { className: "choices", role: "group", "aria-label": label }, all.map(choice));
}

export const eventLink = (row) => link(row.seq, ["events", row.seq]);

// Commands print a removed subscription as #ID.
export const exists = (subscription) => Boolean(subscription) && !subscription.startsWith("#");
export const subscriptionLink = (name) => (exists(name) ? link(name, ["subscriptions", name]) : name);

/** Links to all endpoints of a customer, if there is one. @param {?string} [customer] */
export const customerLink = (customer) => customer && link(make("bdi", {}, customer), ["subscriptions"], { customer });
