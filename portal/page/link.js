// Where the token comes from: the fragment of a link (#token=...&theme=dark), this tab's storage, or the parent frame.

const STORAGE_KEYS = { link: `rowbell-portal ${location.pathname}`, draft: `rowbell-draft ${location.pathname}` };
const MIN_RENEWAL_MS = 2000;
const MAX_TIMER_MS = 2 ** 31 - 1;

let link = new URLSearchParams();
let renewal = 0;

/** @param {"link" | "draft"} name @param {string} text */
export function store(name, text) {
  // A frame stores nothing: the next frame in this tab may be for another user of the application.
  if (parent !== window) return;
  try {
    sessionStorage.setItem(STORAGE_KEYS[name], text);
  } catch {
    // A browser can deny storage. The text then lasts until a reload.
  }
}

/** @param {"link" | "draft"} name */
export function stored(name) {
  try {
    return parent === window ? sessionStorage.getItem(STORAGE_KEYS[name]) : null;
  } catch {
    return null;
  }
}

export const hasNewLink = () => location.hash.startsWith("#token=");

/** Returns the newest link of this tab. A new one is moved out of the address bar, where it could be copied or seen. */
export function takeLink() {
  if (hasNewLink()) {
    link = new URLSearchParams(location.hash.slice(1));
    store("link", `${link}`);
    history.replaceState(null, "", "#/");
  } else {
    link = new URLSearchParams(stored("link") ?? link);
  }
  return { token: link.get("token") ?? "", theme: link.get("theme") ?? "" };
}

/** @param {string} token */
export function keepToken(token) {
  link.set("token", token);
  store("link", `${link}`);
}

/** The message holds nothing private, and only allowed origins can frame the page. */
export function askForToken() {
  clearTimeout(renewal);
  if (parent !== window) parent.postMessage({ type: "rowbell:token-needed" }, "*");
}

/** Asks when four fifths of the token's time have passed. @param {string} expiresAt */
export function askBefore(expiresAt) {
  clearTimeout(renewal);
  const delayMs = (Date.parse(expiresAt) - Date.now()) * 0.8;
  // With a clock that is far ahead, each new token would be due at once. The page then asks when its token is refused.
  if (delayMs >= MIN_RENEWAL_MS) renewal = window.setTimeout(askForToken, Math.min(delayMs, MAX_TIMER_MS));
}

/** @param {Promise<string[]>} origins that may frame the page @param {(token: string) => void} onToken */
export function listenToParent(origins, onToken) {
  addEventListener("message", async ({ source, origin, data }) => {
    if (parent === window || source !== parent || !(await origins).includes(origin)) return;
    if (data?.type === "rowbell:token" && typeof data.token === "string") onToken(data.token);
  });
}
