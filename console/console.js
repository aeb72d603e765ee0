// Shows the view that the address names, and keeps it up to date. A view has:
//   title(ids)                 its heading
//   filters                    optional: fields (form.js), whose values are kept in the address
//   load(read, filters, ids)   gets its data with read(command, args, options)
//   tools(data, filters)       optional: buttons beside the heading
//   draw(data, filters)        its content; called again only if the data has changed
import { address, currentAddress } from "./address.js";
import { loadCommands, run, setToken } from "./api.js";
import { attemptList, failureList } from "./attempts.js";
import { tableList, typeList } from "./catalog.js";
import { element, fill, make } from "./dom.js";
import { eventDetail, eventList } from "./events.js";
import { field, formValues } from "./form.js";
import { age } from "./format.js";
import { jobDetail, jobList } from "./jobs.js";
import { overview } from "./overview.js";
import { subscriptionDetail, subscriptionList } from "./subscriptions.js";
import { timerDetail, timerList } from "./timers.js";

const REFRESH_MS = 3000;

const views = new Map([
  ["subscriptions", subscriptionList],
  ["subscriptions/*", subscriptionDetail],
  ["events", eventList],
  ["events/*", eventDetail],
  ["jobs", jobList],
  ["jobs/*/*", jobDetail],
  ["attempts", attemptList],
  ["failures", failureList],
  ["timers", timerList],
  ["timers/*", timerDetail],
  ["tables", tableList],
  ["types", typeList],
]);

let current = null; // { view, ids, filters, drawn: the data on the screen, as JSON }
let loading = new AbortController();
let timer;
let paused = false;

function indicate(tone, text) {
  element("live").className = tone;
  element("live").textContent = text;
}

// Redraws without losing the focus or closing what the user has opened.
function redraw(data) {
  const keyOf = (node) => node.dataset.key ?? node.getAttribute("href") ?? node.getAttribute("aria-label") ?? node.textContent;
  const focused = document.activeElement;
  const alike = () => [...document.querySelectorAll(`main ${focused.tagName}`)].filter((node) => keyOf(node) === keyOf(focused));
  const place = alike().indexOf(focused);
  const opened = [...document.querySelectorAll("details[open]")];
  fill(element("tools"), current.view.tools?.(data, current.filters));
  fill(element("view"), current.view.draw(data, current.filters));
  for (const { id } of opened) element(id)?.setAttribute("open", "");
  if (!focused.isConnected) (alike()[place] ?? element("heading")).focus({ preventScroll: true });
}

// Rows must not move while the user works with them.
const isHeld = () => paused || document.hidden || !getSelection().isCollapsed || document.querySelector("dialog[open], #view :checked");

async function show({ background = false } = {}) {
  clearTimeout(timer);
  loading.abort();
  loading = new AbortController();
  const { signal } = loading;
  const read = async (command, args, options) => (await run({ command, args, options }, signal)).output;
  const began = performance.now();
  try {
    await loadCommands();
    const data = await current.view.load(read, current.filters, current.ids);
    signal.throwIfAborted();
    const json = JSON.stringify(data);
    if (json !== current.drawn && !(background && isHeld())) {
      redraw(data);
      current.drawn = json;
    }
    element("problem").hidden = true;
    indicate(paused ? "" : "good", paused ? "Paused" : "Live");
  } catch (error) {
    if (signal.aborted) return;
    document.querySelector(".loading")?.remove();
    if (element("problem").textContent !== error.message) element("problem").textContent = error.message;
    element("problem").hidden = false;
    indicate("bad", "Not up to date");
  }
  timer = setTimeout(refresh, Math.max(REFRESH_MS, 4 * (performance.now() - began))); // a slow view is loaded less often
}

function refresh() {
  clearTimeout(timer);
  if (isHeld()) {
    indicate("", "Paused");
    timer = setTimeout(refresh, REFRESH_MS);
    return;
  }
  for (const time of document.querySelectorAll("#view time")) time.textContent = age(time.dateTime);
  show({ background: true });
}

// The form is kept while it agrees with the address, so that typing is not interrupted.
function drawFilters(name, viewChanged) {
  const form = element("filters");
  const set = current.view.filters?.filter((it) => current.filters[it.name]).length;
  element("show-filters").hidden = !current.view.filters;
  element("show-filters").textContent = set > 0 ? `Filters (${set})` : "Filters";
  const formAddress = () => address([name], formValues(form));
  if (!viewChanged && formAddress() === location.hash) return;
  fill(form, current.view.filters?.map((it) => field(it, current.filters[it.name])), make("button", {}, "Apply"));
  form.hidden = !current.view.filters;
  form.onsubmit = (event) => {
    event.preventDefault();
    location.hash = formAddress();
  };
  form.onchange = ({ target }) => {
    if (target.type !== "text") form.requestSubmit();
  };
}

function navigate() {
  if (/^#token=./.test(location.hash)) {
    setToken(location.hash.slice("#token=".length));
    history.replaceState(null, "", "#/");
    element("login").close();
  }
  const { path: [name, ...ids], filters } = currentAddress();
  const view = views.get(name + "/*".repeat(ids.length)) ?? overview;
  const previous = current?.view;
  current = { view, ids, filters };

  element("heading").textContent = view.title(ids);
  document.title = `${view.title(ids)} · Rowbell`;
  for (const item of document.querySelectorAll("nav a")) item.ariaCurrent = item.hash === `#/${name}` ? "page" : null;
  drawFilters(name, view !== previous);
  element("problem").hidden = true;
  fill(element("tools"));
  fill(element("view"), make("p", { className: "empty loading", role: "status" }, "Loading…"));
  if (previous && !element("filters").contains(document.activeElement)) element("heading").focus();
  show();
}

element("skip").onclick = () => element("heading").focus();
element("show-filters").onclick = ({ target }) => target.setAttribute("aria-expanded", target.ariaExpanded !== "true");
element("live").onclick = () => {
  paused = !paused;
  refresh();
};
element("login").onsubmit = () => {
  setToken(element("login-token").value.trim());
  element("login-token").value = "";
  show();
};
addEventListener("hashchange", navigate);
addEventListener("action-done", () => {
  current.drawn = null; // also clears the selection
  show();
});
document.addEventListener("visibilitychange", () => document.hidden || refresh());
navigate();
