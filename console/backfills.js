// The progress of backfills, and the buttons that start, pause, resume and cancel one.
import { heldWarning } from "./actions.js";
import { subscriptionLink } from "./address.js";
import { actionButton } from "./dialog.js";
import { div, make, section, small, table } from "./dom.js";
import { number, state, when } from "./format.js";

/**
 * One table of a backfill. Only the rows of `rowbell status` name their subscription.
 * @typedef {{ subscription?: string, table: string, state: string, sent: number, skipped: number, rows_read: number,
 *   rows_expected: ?number, updated_at: string, detail: ?string }} Backfill
 * @typedef {[string, (backfill: Backfill) => unknown, string?]} Column
 */

/** @param {Backfill} backfill */
const isUnderWay = (backfill) => !["done", "cancelled"].includes(backfill.state);

/**
 * Shows how far a walk is. The expected rows are an estimate, which may be missing or too low.
 * @param {string} name @param {number} read @param {?number} expected
 */
export function progress(name, read, expected) {
  if (!expected || expected < read) return `${number(read)} read`;
  return div("",
    make("progress", { max: expected, value: read, "aria-label": `Rows read of ${name}` }),
    small(`${number(read)} of about ${number(expected)} read`));
}

/** @type {Column[]} */
const columns = [
  ["Table", (it) => it.table, "text"],
  ["State", (it) => div("", state(it.state), it.detail && small(it.detail)), "text"],
  ["Rows", (it) => progress(it.table, it.rows_read, isUnderWay(it) ? it.rows_expected : null), "whole"],
  ["Sent", (it) => number(it.sent), "number"],
  ["Skipped", (it) => number(it.skipped), "number"],
  ["Updated", (it) => when(it.updated_at), "labelled"],
];

/**
 * Returns a button that runs `rowbell backfill VERB`, and then says `done`.
 * @param {string} verb @param {string} name @param {string} done @param {object} action
 */
const button = (verb, name, done, action) =>
  actionButton({ command: `backfill ${verb}`, args: [name], result: () => done, ...action });

/** @param {{ name: string, state: string }} subscription */
export const startBackfill = ({ name, state: now }) => button("start", name, "It is started.", {
  label: "Backfill",
  says: `Sends ${name} the existing rows of its tables. A table that is under way continues, at the new rate.`,
  warning: heldWarning(now),
  options: { "no-wait": true },
  fields: [
    { name: "table", label: "Table", example: "all" },
    { name: "rate", label: "Rows per second", example: "no limit" },
  ],
});

/** @param {string} name */
const pause = (name) => button("pause", name, "It is paused.", {
  label: "Pause backfill",
  says: "No more rows are read until it is resumed. Live events are still sent.",
});

/** @param {string} name */
const resume = (name) => button("resume", name, "It continues.", {
  label: "Resume backfill",
  says: "It continues where it was paused.",
});

/** @param {string} name */
const cancel = (name) => button("cancel", name, "It is cancelled.", {
  label: "Cancel backfill",
  says: "Rows that are queued already are still delivered. A new backfill starts from the first row.",
  fields: [{ name: "table", label: "Table", example: "all" }],
});

/**
 * Shows the last backfill of each table of one subscription, if it had any.
 * @param {{ name: string, backfills: Backfill[] }} subscription
 */
export function subscriptionBackfills({ name, backfills }) {
  const isPaused = backfills.some((it) => it.state === "paused");
  return backfills.length > 0 && section("Backfill",
    table("backfills", backfills, columns),
    backfills.some(isUnderWay) && div("actions", isPaused ? resume(name) : pause(name), cancel(name)));
}

/** @type {Column} */
const subscriptionColumn = ["Name", (it) => make("b", {}, subscriptionLink(it.subscription)), "text"];

/**
 * Shows the first `most` backfills of all subscriptions, if any is under way.
 * @param {Backfill[]} backfills @param {number} most
 */
export const openBackfills = (backfills, most) => backfills.length > 0 && section("Backfills",
  table("backfills", backfills.slice(0, most), [subscriptionColumn, ...columns]),
  backfills.length > most && small("More are under way. The page of each subscription shows its own."));
