// The next timers and the schedules, and one of them with its data.
import { link } from "./address.js";
import { actionButton } from "./dialog.js";
import { div, make, record, section, small, table } from "./dom.js";
import { code, number, state, when } from "./format.js";
import { filter } from "./list.js";
import { managedWarning } from "./managed.js";

/**
 * A row of `timer list`, `schedule list` or `timer show`.
 * @typedef {{ id: string, planned_at: string, type: string, scope: ?string, cron: ?string, error: ?string, name?: string, key?: ?string,
 *   subject?: ?string, zone?: ?string, owner?: string, data?: unknown, catch_up?: ?number, file?: ?string, created_at?: string,
 *   latest_only?: ?boolean,
 *   next_try_at?: ?string, last_run_at?: ?string, last_event?: ?number }} Timer
 * @typedef {(command: string, args: string[], options?: object) => Promise<any>} Read
 * @typedef {[string, (timer: Timer) => unknown, string?]} Column
 */

/** A timer that is gone has no page of its own. @param {string} message */
function gone(message) {
  if (location.hash.startsWith("#/timers/")) location.hash = "#/timers";
  return message;
}

/** @param {Timer} timer */
const buttons = ({ id, cron, file }) => [
  actionButton({
    label: "Run now",
    says: cron ? "Its event is recorded now. The planned runs stay." : "Its event is recorded now instead of later.",
    command: "timer run",
    args: [id],
    result: (/** @type {{ event: string }[]} */ [{ event }]) => (cron ? String : gone)(`Event ${event} is recorded.`),
  }),
  actionButton({
    label: cron ? "Remove" : "Cancel timer",
    says: cron ? "The schedule never fires again, unless somebody adds or applies it again." : "Its event will not be recorded.",
    warning: managedWarning(file),
    command: "timer cancel",
    args: [id],
    result: () => gone(cron ? "It is removed." : "It is cancelled."),
  }),
];

/** Links to the event of a schedule's last run, for as long as that is kept. @param {Timer} timer */
const lastRun = ({ last_run_at: time, last_event: seq }) => (seq ? link(when(time), ["events", seq]) : when(time));

/** @type {Column[]} */
const lastColumns = [
  ["Type", (it) => it.type, "labelled"],
  ["Scope", (it) => it.scope, "text"],
  ["Fires", (it) => [when(it.planned_at), it.error && [" ", state("failing"), small(it.error)]], "text labelled"],
  ["Actions", (it) => div("actions", buttons(it)), "buttons"],
];
/** @type {Column[]} */
const timerColumns = [
  ["Timer", (it) => link(it.key ?? it.id, ["timers", it.id]), "text whole"],
  ["Subject", (it) => it.subject, "text labelled"],
  ...lastColumns,
];
/** @type {Column[]} */
const scheduleColumns = [
  ["Name", (it) => div("", link(it.name, ["timers", it.id]), it.file && small(`file ${it.file}`)), "text"],
  ["Cron", (it) => [code(it.cron), " ", make("span", { className: "soft" }, it.zone)]],
  ["Last run", lastRun, "labelled"],
  ...lastColumns,
];

export const timerList = {
  title: () => "Timers",
  filters: [{ name: "key", label: "Key or name" }, filter.type, filter.scope, { name: "owner", label: "Owner" },
    { name: "show", label: "Show", choices: ["failing"] }, filter.limit],
  /** @param {Read} read @param {Record<string, string>} filters */
  load(read, { show, ...filters }) {
    const options = show === "failing" ? { ...filters, failing: true } : filters;
    return Promise.all([read("timer list", [], options), read("schedule list", [], options)]);
  },
  /** @param {Timer[][]} lists @param {Record<string, string>} filters */
  draw([timers, schedules], { limit = "50" }) {
    const more = (/** @type {Timer[]} */ rows) => rows.length === Number(limit) && small(`The first ${limit} are shown. Filter to find others.`);
    return [
      section("Next to fire", table("timers", timers, timerColumns, "No timers match."), more(timers)),
      section("Schedules", table("schedules", schedules, scheduleColumns, "No schedules match."), more(schedules)),
    ];
  },
};

export const timerDetail = {
  title: () => "Timer",
  load: (/** @type {Read} */ read, /** @type {object} */ _, /** @type {string[]} */ ids) => read("timer show", ids),
  tools: buttons,
  draw: (/** @type {Timer} */ it) => div("columns",
    section(null, record([
      ["ID", code(it.id)],
      [it.cron ? "Name" : "Key", it.key],
      ["Fires", when(it.planned_at)],
      ["Last run", lastRun(it)],
      ["Cron", code(it.cron)],
      ["Zone", it.zone],
      ["Missed runs that fire", number(it.catch_up)],
      ["Earlier runs that wait", it.latest_only ? "are cancelled by the next" : null],
      ["Type", it.type],
      ["Subject", it.subject],
      ["Scope", it.scope],
      ["Owner", it.owner],
      ["File", it.file],
      ["Created", when(it.created_at)],
      ["Error", it.error],
      ["Next try", when(it.next_try_at)],
    ])),
    section("Data", make("pre", { id: "data" }, JSON.stringify(it.data, null, 2)))),
};
