// Buttons that send, requeue or cancel events and jobs.
import { exists } from "./address.js";
import { actionButton } from "./dialog.js";
import { make } from "./dom.js";
import { plural, state, when } from "./format.js";
import { filter } from "./list.js";

const STREAM = "stream"; // the name of its subscription

/**
 * Says why jobs that a command has selected are not sent now.
 * @param {{ waits?: { jobs: number, detail: string, wait_until: ?string }[] }} output
 */
export const waitNotices = ({ waits = [] }) => waits.map((it) => make("p", { className: "notice warn" },
  `${plural(it.jobs, "job")} cannot be sent yet: ${it.detail}.`, it.wait_until && [" It ends ", when(it.wait_until), "."]));

/** Describes the subscriptions whose outage a requeue ends. @param {{ woken?: number, dry_run?: boolean }} output */
export const wokenNotice = ({ woken, dry_run }) => woken > 0 && make("p", {},
  `${plural(woken, "failing subscription")} ${dry_run ? "would be" : woken === 1 ? "is" : "are"} tried again at once, with all ready jobs.`);

// Describes commands that print a count under `key`. For a single ID, some print the row instead.
const total = (noun, key) => (outputs) => [
  make("p", {}, `${plural(outputs.reduce((sum, output) => sum + (output[key] ?? 1), 0), noun)} ${key}.`),
  outputs.map(wokenNotice),
  outputs.map(waitNotices),
];
const counted = (noun, key) => ({
  preview: (output) => [make("p", {}, `${plural(output[key], noun)} would be ${key}.`), wokenNotice(output), waitNotices(output)],
  wouldChange: (output) => output[key] > 0 || output.woken > 0,
  result: total(noun, key),
});

/** Warns before an action that queues jobs which will be held. @param {string} now its state */
export const heldWarning = (now) => now !== "active" && `It is ${now}, so nothing is sent until it is resumed.`;

const ids = (rows) => [...new Set(rows.map((row) => row.seq))].join(",");

/**
 * Returns why the command would refuse to send a job, or a false value. One such job would fail the others.
 * @param {{ wait?: ?string, last_class?: ?string, detail?: ?string }} row
 */
const unsendable = (row) =>
  (row.last_class === "erased" ? "the event was erased" : ["order", "left"].includes(row.wait) && row.detail);

// `rows` have a subscription and a seq. The command runs once for each subscription, and leaves out the jobs that it
// would refuse. If it would refuse all, it runs and explains that itself.
function onJobs(rows, action, refusal = () => false) {
  const reasonOf = (row) => (row.subscription === STREAM ? "the stream handles its jobs itself"
    : exists(row.subscription) ? refusal(row) : "the subscription was removed");
  const fitting = rows.filter((row) => !reasonOf(row));
  const taken = fitting.length > 0 ? fitting : rows.filter((row) => row.subscription !== STREAM && exists(row.subscription));
  const leftOut = Map.groupBy(rows.filter((row) => !taken.includes(row)), reasonOf);
  const warning = [...leftOut].map(([reason, some]) => `This leaves out ${plural(some.length, "job")}: ${reason}.`).join(" ");
  const calls = () => [...Map.groupBy(taken, (row) => row.subscription)].map(([name, some]) => ({ args: [name, ids(some)] }));
  return taken.length > 0 && actionButton({ ...action, warning, calls, independent: true });
}

export const sendNow = (rows) => onJobs(rows, {
  label: "Send now",
  says: "Each event is queued to be sent now, even if it was delivered before.",
  command: "job retry",
  foresee: waitNotices,
  result: (outputs) => total("job", "queued")(outputs.map((it) => ({ ...it, queued: it.retried }))),
}, unsendable);

export const cancelJobs = (rows) => onJobs(rows.filter((row) => !["delivered", "cancelled"].includes(row.state)), {
  label: "Cancel delivery",
  says: "These events will not be sent. An ordered subscription continues without them.",
  command: "job cancel",
  result: total("job", "cancelled"),
});

// `noun` is "event" or "job".
export const requeue = (label, noun, filters) => actionButton({
  label,
  says: `Every matching ${noun} is queued again. Fix the cause first, or it will fail again.`,
  command: `${noun} requeue`,
  options: Object.keys(filters).some((name) => name !== "state") ? filters : { ...filters, all: true },
  ...counted(noun, "requeued"),
});

export function poisonedEventButtons(events) {
  const id = ids(events.filter((event) => event.state === "poisoned"));
  if (id === "") return [];
  return [
    requeue("Requeue", "event", { id }),
    actionButton({
      label: "Give up",
      says: "Only the stream will get these poisoned events. Ordered subscriptions continue without them.",
      command: "event cancel",
      args: [id],
      result: total("event", "cancelled"),
    }),
  ];
}

export const replay = ({ name, state: now }) => actionButton({
  label: "Replay",
  says: `Sends past events that ${name} never received. They are counted before anything is sent.`,
  warning: heldWarning(now),
  command: "subscription replay",
  args: [name],
  fields: [
    { ...filter.since, required: true, hint: "An age, or a time such as 2026-11-29T20:00Z" },
    filter.until,
    filter.type,
    { name: "rate", label: "Events per second", example: "no limit" },
    { name: "again", label: "Also send events that were delivered", check: true },
  ],
  values: { since: "1h" },
  ...counted("event", "queued"),
});

export const testSteps = (steps) =>
  make("ol", { className: "plain" }, steps.map((it) => make("li", {}, state(it.passed ? "ok" : "failed"), ` ${it.step}: ${it.text}`)));

export const sendTest = (name) => actionButton({
  label: "Send a test",
  says: "A test event is sent from the console's machine, and every step is explained. Nothing is stored.",
  command: "subscription test",
  args: [name],
  fields: [{ name: "scope", label: "Scope", example: "that of the subscription" }],
  result: ([output]) => testSteps(output.steps),
});

export const pause = (name) => actionButton({
  label: "Pause",
  says: "Its jobs are held until it is resumed.",
  command: "subscription pause",
  args: [name],
  result: () => "It is paused.",
});

export const resume = (name) => actionButton({
  label: "Resume",
  says: "Delivery resumes, held jobs first.",
  command: "subscription resume",
  args: [name],
  fields: [{ name: "rate", label: "Held jobs per second", example: "no limit" }],
  result: () => "It is active. If its last attempt has failed, it counts as failing until one succeeds.",
}, "main");
