// The trackers of tracked types: their walks, their due roots and their problems.
import { subscriptionLink } from "./address.js";
import { progress } from "./backfills.js";
import { div, section, small, table } from "./dom.js";
import { number, state } from "./format.js";

/**
 * A row of `rowbell status`.
 * @typedef {{ subscription: string, types: string, state: string, rows_read: ?number, rows_expected: ?number,
 *   due_roots: number, problem: ?string }} Tracker
 */

/** @type {[string, (tracker: Tracker) => unknown, string?][]} */
const columns = [
  ["Tracker", (it) => div("", subscriptionLink(it.subscription), small(it.types)), "text"],
  ["State", (it) => div("", state(it.state), it.problem && small(it.problem)), "text"],
  ["Walk", (it) => it.rows_read === null ? null : progress(it.subscription, it.rows_read, it.rows_expected), "whole"],
  ["Due roots", (it) => number(it.due_roots), "number"],
];

/** @param {Tracker[]} trackers */
export const trackedTypes = (trackers) => trackers.length > 0 &&
  section("Tracked types", table("trackers", trackers, columns));
