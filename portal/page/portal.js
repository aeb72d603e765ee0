// Starts the page: opens the session of a token, shows the view that the address names, and keeps it fresh.
import { Problem, abortRequests, isAborted, request, setToken } from "./api.js";
import { loadBrand } from "./brand.js";
import { catalogView } from "./catalog.js";
import { closeDialogs } from "./controls.js";
import { div, element, fill, make } from "./dom.js";
import { draftPath, hasDraft, keepDraft, restoreDraft } from "./draft.js";
import { editorView } from "./editor.js";
import { endpointView, endpointsView } from "./endpoints.js";
import { eventsView } from "./events.js";
import { askBefore, askForToken, hasNewLink, keepToken, listenToParent, takeLink } from "./link.js";
import { badge, heading, link, notice } from "./parts.js";
import { redraw } from "./redraw.js";

/** @import { Session, View } from "./types.js" */

/** The first match counts. A live view is refreshed. @type {{ pattern: RegExp, view: View, isLive?: boolean }[]} */
const ROUTES = [
  { pattern: /^\/types$/, view: catalogView },
  { pattern: /^\/events$/, view: eventsView, isLive: true },
  { pattern: /^\/new$/, view: editorView },
  { pattern: /^\/endpoints\/([^/]+)\/edit$/, view: editorView },
  { pattern: /^\/endpoints\/([^/]+)$/, view: endpointView, isLive: true },
  { pattern: /^/, view: endpointsView, isLive: true },
];

// Refreshes are quick after an action, whose result is about to appear, and then slow down.
const FIRST_REFRESH_MS = 500;
const LAST_REFRESH_MS = 10_000;

/** The statuses of an address that no refresh will open. @type {Set<number | undefined>} */
const LASTING = new Set([400, 403, 404, 422]);

const brand = loadBrand();

/** @type {?Session} */
let session = null;
/** @type {?string} */
let shownPath = null;
let hasToken = false;
let latestLoad = 0;
let latestRenewal = 0;
let refreshTimer = 0;

/** Removes all of the present customer: the requests, the screen, and the dialogs with their secrets. */
function clear() {
  abortRequests();
  clearTimeout(refreshTimer);
  latestLoad++;
  session = shownPath = null;
  for (const dialog of document.querySelectorAll("dialog")) dialog.remove();
  for (const id of ["tabs", "customer", "problem", "view", "toast"]) fill(element(id));
}

/** @param {string} title */
function showClosed(title) {
  if (session && shownPath) keepDraft(session.customer_id, shownPath);
  clear();
  setToken("");
  hasToken = false;
  const wayBack = div("actions");
  fill(element("view"), div("welcome", heading(title, ["Open the webhook settings in your account to get a new link.",
    hasDraft() && " If you do that in this tab, what you have typed comes back."]), wayBack));
  // Only the portal's flag names the way back. If the link did, anyone could make this page point to any site.
  brand.then(({ return_url: href }) =>
    fill(wayBack, href && make("a", { href, target: "_top", className: "button primary" }, "Back to the application")));
}

/** @param {Session} session @param {string} path */
function showHeader({ customer, rights }, path) {
  redraw(element("tabs"), div("",
    link("/", "Endpoints", { "aria-current": path !== "/types" && path !== "/events" }),
    link("/events", "Events", { "aria-current": path === "/events" }),
    link("/types", "Event types", { "aria-current": path === "/types" })));
  fill(element("customer"), rights === "view" && badge("plain", "View only"), make("span", {}, customer));
}

/** @param {string} path @param {import("./dom.js").Content} content */
function showView(path, content) {
  fill(element("problem"));
  if (path === shownPath) return redraw(element("view"), div("", content));
  fill(element("view"), content);
  if (shownPath !== null) document.querySelector("h1")?.focus(); // at first, a frame must not take its parent's focus
  shownPath = path;
  restoreDraft();
}

/** @param {number} delayMs */
function refreshAfter(delayMs) {
  refreshTimer = window.setTimeout(() => {
    if (document.hidden || document.querySelector("dialog")) refreshAfter(FIRST_REFRESH_MS);
    else load(Math.min(delayMs * 1.5, LAST_REFRESH_MS));
  }, delayMs);
}

/** @param {string} encoded a part of the address */
function idOf(encoded) {
  try {
    return decodeURIComponent(encoded);
  } catch {
    throw new Problem("There is no such endpoint.", { status: 404 });
  }
}

/** Shows the view of the address. A load that a later one has overtaken shows nothing. */
async function load(refreshMs = FIRST_REFRESH_MS) {
  if (!hasToken) return;
  const thisLoad = ++latestLoad;
  clearTimeout(refreshTimer);
  const [path, query] = location.hash.slice(1).split("?");
  const [{ pattern, view, isLive }] = ROUTES.filter((route) => route.pattern.test(path));
  if (path === shownPath && !isLive) return;
  try {
    if (!session) {
      session = /** @type {Session} */ (await request("GET", "/session"));
      askBefore(session.expires_at);
    }
    const unfinished = draftPath(session.customer_id);
    if (unfinished && unfinished !== path) return location.replace(`#${unfinished}`);
    showHeader(session, path);
    const id = idOf(pattern.exec(path)?.[1] ?? "");
    const content = await view(session, id, Object.fromEntries(new URLSearchParams(query)));
    if (thisLoad !== latestLoad) return;
    showView(path, content);
    if (isLive) refreshAfter(document.querySelector(".searching") ? FIRST_REFRESH_MS : refreshMs);
  } catch (error) {
    if (thisLoad !== latestLoad) return;
    const { message, status } = /** @type {Problem} */ (error);
    if (LASTING.has(status)) return showView(path, div("welcome", heading("Not available", message)));
    if (path !== shownPath) {
      fill(element("view"));
      shownPath = null;
    }
    redraw(element("problem"), div("", notice("bad", message)));
    refreshAfter(refreshMs);
  }
}

/** @param {string} token */
function useToken(token) {
  setToken(token);
  hasToken = true;
  load();
}

function openLink() {
  const { token, theme } = takeLink();
  document.documentElement.dataset.theme = theme;
  clear();
  if (token) return useToken(token);
  showClosed("This page needs a link");
  askForToken();
}

/** Takes a token from the parent. If it only lasts longer, a form that is half filled in stays. @param {string} token */
async function renew(token) {
  const thisRenewal = ++latestRenewal;
  try {
    /** @type {Session} */
    const next = await request("GET", "/session", undefined, token);
    if (thisRenewal !== latestRenewal) return;
    if (JSON.stringify({ ...session, expires_at: next.expires_at }) !== JSON.stringify(next)) {
      clear();
      history.replaceState(null, "", "#/");
    }
    session = next;
    askBefore(next.expires_at);
    keepToken(token);
    useToken(token);
  } catch (error) {
    if (isAborted(error) || thisRenewal !== latestRenewal) return;
    // The token may be another customer's, so the present one must not stay.
    keepToken(token);
    if (error instanceof Problem && error.status === 401) return showClosed("This link has expired");
    clear();
    useToken(token);
  }
}

/**
 * A click anywhere in a row opens it, unless it selects text. The link cannot be stretched over the row with CSS: in
 * Safari a row contains no positioned child, so the link would cover the page (WebKit bug 240961).
 * @param {MouseEvent} event
 */
function openRow({ target }) {
  if (!(target instanceof Element) || target.closest("a, button") || getSelection()?.type === "Range") return;
  const opener = target.closest("tr")?.querySelector(".opener");
  if (!(opener instanceof HTMLElement)) return;
  opener.focus({ preventScroll: true }); // a dialog returns the focus there
  opener.click();
}

/** @param {HashChangeEvent} event */
async function followAddress({ oldURL, newURL }) {
  if (hasNewLink()) return openLink();
  if (document.querySelector("dialog")?.dataset.address !== location.hash) closeDialogs();
  await load();
  const [before, after] = [oldURL, newURL].map((address) => /[?&]cursor=([^&]*)/.exec(address)?.[1]);
  if (before !== after) document.querySelector(".filters")?.scrollIntoView({ block: "nearest" });
}

element("view").addEventListener("click", openRow);
addEventListener("hashchange", followAddress);
addEventListener("pageshow", (event) => event.persisted && openLink()); // the tab may have opened another link meanwhile
addEventListener("action-done", () => load());
addEventListener("token-refused", () => {
  showClosed("This link has expired");
  askForToken();
});
listenToParent(brand.then(({ origins }) => origins), renew);
openLink();
