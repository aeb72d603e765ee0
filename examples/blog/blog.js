// The blog's page: a section for each tenant, which fetches its posts through the blog's API and follows the stream to
// know when to fetch again.
import { connect, refresher } from "./rowbell.js";

const HEARD_MOST = 8;
const TIMEOUT_MS = 30000;
const tenants = new URLSearchParams(location.search).getAll("tenant");

// dev/up puts the console's token into the fragment, which no server sees. The redirect of /console keeps it.
if (location.hash.startsWith("#token=")) {
  sessionStorage.setItem("console", location.hash);
  history.replaceState(null, "", location.pathname + location.search);
}
document.getElementById("console").hash = sessionStorage.getItem("console") ?? "";

function section(tenant) {
  const root = document.getElementById("blog").content.cloneNode(true).firstElementChild;
  const part = (selector) => root.querySelector(selector);
  const api = `/api/${tenant}/posts`;
  const save = (path, method, title) => fetch(api + path, { method, body: JSON.stringify({ title }) });
  root.dataset.tenant = tenant;
  part("h2").textContent = tenant;
  document.getElementById("blogs").append(root);

  let shown = false; // what changes after that is highlighted

  // The row's key is the row's path.
  const row = (post) => {
    const key = encodeURIComponent(post.id);
    const item = part(`[data-key="${CSS.escape(key)}"]`) ?? document.createElement("li");
    if (!item.isConnected) {
      item.dataset.key = key;
      const title = document.createElement("input");
      title.maxLength = 200;
      title.setAttribute("aria-label", "Title");
      title.addEventListener("change", () => {
        title.defaultValue = title.value;
        save(`/${key}`, "PUT", title.value);
      });
      const remove = document.createElement("button");
      remove.textContent = "Delete";
      remove.addEventListener("click", () => fetch(`${api}/${key}`, { method: "DELETE" }));
      item.append(title, remove, document.getElementById("comments").content.cloneNode(true));
      item.querySelector("form").addEventListener("submit", (event) => {
        event.preventDefault();
        fetch(`/api/${tenant}/comments/${key}`, { method: "POST", body: JSON.stringify({ body: event.target.elements.body.value }) });
        event.target.reset();
      });
    }
    item.querySelector(".comments").replaceChildren(...post.comments.map((textContent) => Object.assign(document.createElement("p"), { textContent })));
    const title = item.querySelector("input");
    const isBeingEdited = document.activeElement === title && title.value !== title.defaultValue;
    if (title.value !== post.title && !isBeingEdited) {
      title.value = title.defaultValue = post.title;
      item.classList.remove("changed");
      if (shown) requestAnimationFrame(() => item.classList.add("changed"));
    }
    return item;
  };

  const refresh = refresher(async () => {
    const response = await fetch(api, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    if (!response.ok) throw new Error(`GET ${api}: ${response.status}`);
    const posts = await response.json();
    const focused = document.activeElement;
    part(".posts").replaceChildren(...posts.map(row));
    focused?.focus({ preventScroll: true });
    shown = true;
  });

  const hear = (text) => {
    const item = document.createElement("li");
    item.textContent = text;
    part(".heard").prepend(item);
    if (part(".heard").children.length > HEARD_MOST) part(".heard").lastElementChild.remove();
  };

  const search = part(".search");
  search.addEventListener("input", async () => {
    const words = search.value;
    const titles = await (await fetch(`/api/${tenant}/search?${encodeURIComponent(words)}`)).json();
    if (words !== search.value) return;
    if (words && titles.length === 0) titles.push("No post has these words.");
    part(".found").replaceChildren(...titles.map((textContent) => Object.assign(document.createElement("li"), { textContent })));
  });

  part("form").addEventListener("submit", (event) => {
    event.preventDefault();
    save("", "POST", event.target.elements.title.value);
    event.target.reset();
  });

  // Only the tab that connects knows the gateway, so it tells the others through localStorage.
  const gatewayKey = `gateway of ${tenant}`;
  const showGateway = () => {
    const { name, host } = JSON.parse(localStorage.getItem(gatewayKey)) ?? {};
    part(".gateway").hidden = !name || part(".state").dataset.state !== "open";
    part(".gateway b").textContent = `${name} at ${host}`;
    part(".gateway code").textContent = `dev/up --stop ${name}`;
  };
  addEventListener("storage", showGateway);

  // The URL is asked for at each connection: the next gateway, since the last one may be gone, and a new ticket.
  let gateway = Math.floor(Math.random() * 2);
  const streamUrl = async () => {
    const urls = await (await fetch(`/api/${tenant}/stream`)).json();
    gateway = (gateway + 1) % urls.length;
    const { host } = new URL(urls[gateway], location.href);
    localStorage.setItem(gatewayKey, JSON.stringify({ name: `gateway-${gateway + 1}`, host }));
    return urls[gateway];
  };

  // `share` names who is listening, so that tabs of one tenant share a connection and tabs of two never do.
  const bell = connect(streamUrl, {
    share: tenant,
    tables: ["posts"],
    keysByTable: { posts: [["posts"]] },
    invalidate: refresh,
    invalidateAll: refresh,
    spreadMs: 1000,
    onReady: refresh,
    onChange: ({ op, table, key }) => hear(`${op} ${table}${key && "/"}${key}`),
    onReset: (reason) => hear(`reset: ${reason}`),
    onState: (state) => {
      part(".state").textContent = state === "open" ? "connected" : state;
      part(".state").dataset.state = state;
      showGateway();
    },
    onBehind: (seconds) => {
      part(".behind").textContent = `This list may be out of date: the stream is ${seconds} s behind.`;
      part(".behind").hidden = !seconds;
    },
  });
  addEventListener("pagehide", () => bell.close());
}

// The Back button can restore this page from the browser's cache, with its streams closed.
addEventListener("pageshow", (event) => event.persisted && location.reload());

for (const tenant of tenants.length > 0 ? tenants : ["acme", "globex"]) section(tenant);
