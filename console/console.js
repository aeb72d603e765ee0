// Shows the view that the address names, and keeps it up to date. A view has:
//   title(ids)                 its heading
//   filters                    optional: fields (form.js), whose values are kept in the address. One that has
//                              `onlyIfSet` is for links, and is shown only if the address has a value for it
//   load(read, filters, ids)   gets its data with read(command, args, options)
//   loadSlow(read)             optional: gets data that the view does not wait for; it must not fail
//   tools(data, filters)       optional: buttons beside the heading
//   draw(data, filters, slow)  its content; called again only if the data has changed. `slow` is undefined at first
import { address, currentAddress, link } from "./address.js";
import { loadCommands, reader, setToken } from "./api.js";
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
const LONGEST_REST_MS = 60_000;

const notFound = {
  title: () => "No such page",
  load: () => null,
  draw: () => make("p", { className: "empty" }, "The console has no page at this address. ", link("Open the overview", [""]), "."),
};

const views = new Map([
  ["", overview],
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

let current = null; // { view, ids, filters, data, slow, loadedAt, drawn: the data on the screen, as JSON }
let loading = new AbortController();
let loadingSlow = new AbortController();
let slowDueAt = 0; // by performance.now()
let timer;
let paused = false;

function indicate(tone, text) {
  element("live").className = tone;
  element("live").textContent = text;
}

// Redraws without losing the focus or closing what the user has opened.
function redraw({ view, data, filters, slow }) {
  const keyOf = (node) => node.dataset.key ?? node.getAttribute("href") ?? node.getAttribute("aria-label") ?? node.textContent;
  const focused = document.activeElement;
  const alike = () => [...document.querySelectorAll(`main ${focused.tagName}`)].filter((node) => keyOf(node) === keyOf(focused));
  const place = alike().indexOf(focused);
  const opened = [...document.querySelectorAll("details[open]")];
  fill(element("tools"), view.tools?.(data, filters));
  fill(element("view"), view.draw(data, filters, slow));
  for (const { id } of opened) element(id)?.setAttribute("open", "");
  if (!focused.isConnected) (alike()[place] ?? element("heading")).focus({ preventScroll: true });
}

// Rows must not move while the user works with them.
const isHeld = () => paused || document.hidden || !getSelection().isCollapsed || document.querySelector("dialog[open], #view :checked");

/** @param {boolean} background  true if the user did not ask for the data */
function drawIfChanged(background) {
  const json = JSON.stringify([current.data, current.slow]);
  if (json === current.drawn || (background && isHeld())) return;
  redraw(current);
  current.drawn = json;
}

/** Returns the wait after a load. What is slow is loaded less often. @param {number} began */
const restMs = (began) => Math.min(Math.max(REFRESH_MS, 4 * (performance.now() - began)), LONGEST_REST_MS);

/** @param {boolean} background */
async function showSlow(background) {
  const { signal } = loadingSlow;
  const began = performance.now();
  if (!current.view.loadSlow || began < slowDueAt) return;
  slowDueAt = Infinity;
  const slow = await current.view.loadSlow(reader(signal));
  if (signal.aborted) return;
  slowDueAt = performance.now() + restMs(began);
  current.slow = slow;
  drawIfChanged(background);
}

function forgetSlow() {
  loadingSlow.abort();
  loadingSlow = new AbortController();
  slowDueAt = 0;
}

/** The old data stays, marked as old. Findings do not, because an old all-clear would mislead. @param {Error} error */
function showProblem({ message }) {
  forgetSlow();
  current.slow = undefined;
  if (current.loadedAt) drawIfChanged(false);
  document.querySelector(".loading")?.remove();
  const text = current.loadedAt ? `${message}\nThis page shows the state of ${current.loadedAt.toLocaleTimeString()}.` : message;
  if (element("problem").textContent !== text) element("problem").textContent = text;
  element("problem").hidden = false;
  indicate("bad", "Not up to date");
}

async function show({ background = false } = {}) {
  clearTimeout(timer);
  loading.abort();
  loading = new AbortController();
  if (!background) forgetSlow(); // after an action or in another view, an answer that is under way is out of date
  const { signal } = loading;
  const began = performance.now();
  try {
    await loadCommands(signal);
    const data = await current.view.load(reader(signal), current.filters, current.ids);
    signal.throwIfAborted();
    current.data = data;
    current.loadedAt = new Date();
    drawIfChanged(background);
    showSlow(background);
    element("problem").hidden = true;
    indicate(paused ? "" : "good", paused ? "Paused" : "Live");
  } catch (error) {
    if (signal.aborted) return;
    showProblem(error);
  }
  timer = setTimeout(refresh, restMs(began));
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
function drawFilters(path, viewChanged) {
  const form = element("filters");
  const fields = current.view.filters?.filter((it) => !it.onlyIfSet || current.filters[it.name]);
  const set = fields?.filter((it) => current.filters[it.name]).length;
  element("show-filters").hidden = !fields;
  element("show-filters").textContent = set > 0 ? `Filters (${set})` : "Filters";
  const formAddress = () => address(path, formValues(form));
  if (!viewChanged && formAddress() === location.hash) return;
  fill(form, fields?.map((it) => field(it, current.filters[it.name])), make("button", {}, "Apply"));
  form.hidden = !fields;
  form.onsubmit = (event) => {
    event.preventDefault();
    location.hash = formAddress();
  };
  form.onchange = ({ target }) => {
    if (target.type !== "text") form.requestSubmit();
  };
  form.oninput = ({ target }) => {
    if (target.value === "" && current.filters[target.name]) form.requestSubmit(); // an empty field must not filter
  };
}

function navigate() {
  if (/^#token=./.test(location.hash)) {
    setToken(location.hash.slice("#token=".length));
    history.replaceState(null, "", "#/");
    element("login").close();
  }
  const { path: [name, ...ids], filters } = currentAddress();
  const view = views.get(name + "/*".repeat(ids.length)) ?? notFound;
  const previous = current?.view;
  current = { view, ids, filters, slow: view === previous ? current.slow : undefined };

  element("heading").textContent = view.title(ids);
  document.title = `${view.title(ids)} · Rowbell`;
  for (const item of document.querySelectorAll("nav a")) item.ariaCurrent = item.hash === `#/${name}` ? "page" : null;
  drawFilters([name, ...ids], view !== previous);
  element("problem").hidden = true;
  fill(element("tools"));
  fill(element("view"), make("p", { className: "empty loading", role: "status" }, "Loading…"));
  if (previous && !element("filters").contains(document.activeElement)) element("heading").focus();
  show();
}

element("skip").onclick = () => element("heading").focus();
element("show-filters").onclick = ({ target }) => target.setAttribute("aria-expanded", target.ariaExpanded !== "true");
element("live").onclick = ({ target }) => {
  paused = !paused && target.textContent !== "Paused"; // a selection holds updates too, and the button then says so
  if (!paused) {
    getSelection().removeAllRanges();
    for (const box of document.querySelectorAll("#view :checked")) if (box.checked) box.click();
  }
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
