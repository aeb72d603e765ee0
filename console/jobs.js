// Undelivered jobs, and one job with its attempts.
import { cancelJobs, requeue, sendNow } from "./actions.js";
import { choices, customerLink, eventLink, exists, link, subscriptionLink } from "./address.js";
import { attemptColumns, attemptsWithResponses, bodySection, readBody, subscriptionColumn } from "./attempts.js";
import { div, make, record, section, small } from "./dom.js";
import { number, state, when } from "./format.js";
import { filter, listView } from "./list.js";
import { jobStates, kindOf } from "./rules.js";
import { objectSection, originFacts, timelineSection } from "./timeline.js";

export const jobButtons = (jobs) => [sendNow(jobs), cancelJobs(jobs)];
export const jobColumns = [
  ["State", (row) => state(row.state)],
  ["Attempts", (row) => row.attempts, "number"],
  ["Due", (row) => when(row.wait_until)],
  ["Last result", (row) => row.last_class && div("", state(row.last_class), row.error && small(row.error)), "text"],
];

// The counts follow only the subscription filter.
const stateTabs = {
  load: (read, { subscription }) => read("job count", [], subscription ? { subscription } : {}),
  draw(counts, filters) {
    const tab = (it) => [it.state, [it.state, " ", make("b", {}, number(it.jobs) + (it.at_least ? "+" : ""))]];
    return choices("State", ["jobs"], filters, "state", [[undefined, "All"], ...counts.map(tab)]);
  },
};

export const jobList = listView("job", {
  title: "Jobs",
  filters: [{ name: "state", label: "State", choices: Object.keys(jobStates) }, filter.subscription,
    filter.class, filter.code, filter.event],
  columns: [
    ["Event", (row) => (exists(row.subscription) ? link(row.seq, ["jobs", row.subscription, row.seq]) : eventLink(row))],
    subscriptionColumn,
    ["Type", (row) => row.type],
    ["Subject", (row) => row.subject, "text"],
    ...jobColumns,
    ["Waits because", (row) => row.detail, "text soft whole"],
  ],
  tools(filters) {
    const only = filters.state ?? "poisoned";
    return ["waiting", "held", "poisoned", "cancelled"].includes(only) && requeue(`Requeue all ${only}`, "job", { ...filters, state: only });
  },
  name: (row) => `event ${row.seq} for ${row.subscription}`,
  buttons: jobButtons,
  tabs: stateTabs,
});

export const jobDetail = {
  title: ([subscription, seq]) => `Event ${seq} for ${subscription}`,
  async load(read, _, ids) {
    const job = await read("job show", ids);
    return { ...job, body: await readBody(read, job.seq, job) };
  },
  tools: (job) => kindOf(job.kind).repairs && jobButtons([job]),
  draw: (job) => [
    section(null, record([
      ["State", [state(job.state), small(job.detail)]],
      ["Subscription", subscriptionLink(job.subscription)],
      ["Customer", customerLink(job.customer)],
      ["Event", eventLink(job)],
      ["Type", job.type],
      ["Subject", job.subject],
      ...originFacts(job),
      ["Due", when(job.wait_until)],
      ["Lease ends", when(job.lease_until)],
    ])),
    timelineSection(job.timeline, job.seq),
    objectSection(job.objects),
    bodySection(job.body),
    section("Attempts", attemptsWithResponses(job.history, attemptColumns)),
  ],
};
