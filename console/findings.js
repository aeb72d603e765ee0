// The findings of `rowbell doctor`, worst first. Each remedy has a button that runs it, shows its view, or copies it.
import { testSteps, waitNotices, wokenNotice } from "./actions.js";
import { address, link, subscriptionLink } from "./address.js";
import { allowedCommands } from "./api.js";
import { actionButton } from "./dialog.js";
import { div, make, section, small, snippet } from "./dom.js";
import { code, number, plural, state } from "./format.js";
import { findingsOfSubscriptions } from "./rules.js";
import { parseWords } from "./shell.js";

const SHOWN = 5;
const viewOfCommand = { "job list": "jobs", "attempt list": "attempts", "attempt errors": "failures", "subscription show": "subscriptions",
  "subscription list": "subscriptions", "backfill status": "subscriptions", "index status": "subscriptions",
  "job show": "jobs", "event show": "events", "timer list": "timers", "schedule list": "timers", "table list": "tables" };

/** The address of the view that shows what a call prints, if there is one. @param {any} call */
function viewAddress(call) {
  const view = viewOfCommand[call?.command];
  if (!view) return null;
  const { failing, ...filters } = call.options;
  return address([view, ...call.args], { ...filters, show: failing && "failing" });
}

// The result of a change of many subscriptions.
const mended = ({ changed: count, failed }) => [
  make("p", {}, `${plural(count, "subscription")} mended.`),
  make("ul", { className: "plain" }, failed.slice(0, SHOWN).map((it) => make("li", {},
    it.name, it.customer && [" of ", make("bdi", {}, it.customer)], `: ${it.action} failed: ${it.error}`))),
  failed.length > SHOWN && small(`and ${number(failed.length - SHOWN)} more`),
];

function describe(output) {
  if (output.changed !== undefined) return mended(output);
  if (output.steps) return testSteps(output.steps);
  if (output.requeued === undefined) return make("p", {}, "Done.");
  const count = (output.requeued > 0 || !output.woken) && make("p", {}, `${output.requeued} requeued.`);
  return [count, wokenNotice(output), waitNotices(output)];
}

// Returns null if the remedy needs a shell, SQL or a command that this console may not run.
function remedyButton({ commands, problem, subject, advice }) {
  const calls = commands?.map((words) => parseWords(words, allowedCommands()));
  if (!calls?.length || calls.includes(null)) return null;
  const [{ command, args }] = calls;
  const href = calls.length === 1 && viewAddress(calls[0]);
  if (href) return make("a", { className: "button", href }, "Show");
  return actionButton({
    label: "Run remedy",
    says: withCode(advice) ?? `${problem}: ${subject}`,
    command,
    args,
    calls: () => calls,
    foresee: waitNotices,
    result: (outputs) => outputs.map(describe),
  });
}

/** A command that only shows something leads to its view. @param {string} line */
function codeLink(line) {
  const href = /^rowbell [^']+$/.test(line) && viewAddress(parseWords(line.split(" ").slice(1), allowedCommands()));
  return href ? make("a", { href }, code(line)) : code(line);
}

const withCode = (text) => text?.split("`").map((part, i) => (i % 2 === 1 ? codeLink(part) : part));

// Says where to find what `doctor --brief` has left out.
function leftOut({ problem, subject_is_cut, detail_is_cut, omitted }) {
  const isListed = (subject_is_cut || omitted > 0) && findingsOfSubscriptions.has(problem);
  return (subject_is_cut || detail_is_cut || omitted > 0) && small(
    omitted > 0 && `${plural(omitted, "more finding")} of this kind. `,
    isListed ? link("List these subscriptions", ["subscriptions"], { finding: problem })
      : withCode("`rowbell doctor --json` prints all."));
}

/** For each kind of object that a finding can name, a link to its view. @type {Map<string, (name: string) => unknown>} */
const links = new Map(Object.entries({
  subscription: subscriptionLink,
  table: (name) => link(name, ["tables"], { search: name.replaceAll('"', "") }),
  type: (name) => link(name, ["types"], { search: name }),
  timers: (owner) => link(`timers of ${owner}`, ["timers"], { owner }),
  scope: (scope) => link(`events of ${scope}`, ["events"], { scope }),
}));

/** @param {{ kind?: string, first_names: string[] }} finding */
const objectLinks = ({ kind, first_names: names }) =>
  links.has(kind) && small("Open ", names.map((name, i) => [i > 0 && ", ", links.get(kind)(name)]));

const finding = (it) => make("li", { className: "finding" },
  state(it.severity),
  div("",
    make("h3", {}, `${it.problem}: ${it.subject}`, it.subject_is_cut && " …"),
    it.detail,
    it.detail_is_cut && " …",
    objectLinks(it),
    leftOut(it),
    small(withCode(it.advice)),
    it.remedy && snippet(it.remedy, remedyButton(it))));

// `all` is undefined until doctor has answered.
export function findings(all) {
  if (!all) return make("p", { id: "problems", className: "notice loading", role: "status" }, "Looking for problems…");
  const theirs = all.filter((it) => it.of_customers);
  return [
    problems(all.filter((it) => !it.of_customers)),
    theirs.length > 0 && section("For customers to fix", make("div", { id: "customer-notices" }, list(theirs))),
  ];
}

const list = (some) => make("ol", { className: "plain" }, some.map(finding));

function problems(all) {
  if (all.length === 0) return make("p", { id: "problems", className: "notice good" }, "No problems found.");
  const rest = all.slice(SHOWN);
  return section("Needs attention", make("div", { id: "problems" },
    list(all.slice(0, SHOWN)),
    rest.length > 0 && make("details", { id: "more-problems" }, make("summary", {}, plural(rest.length, "more finding")), list(rest))));
}
