// The blog's page: a section for each tenant. It loads and saves through the blog's API, and works without the stream.
// The stream only says when to fetch again.
import { connect, refresher } from "./rowbell.js";

const HEARD_MOST = 8;
const TIMEOUT_MS = 30000;
const tenants = new URLSearchParams(location.search).getAll("tenant");

// dev/up puts the console's token into the fragment, which no server sees. The redirect of /console keeps it.
if (location.hash.startsWith("#token=")) {
  localStorage.setItem("console", location.hash);
  history.replaceState(null, "", location.pathname + location.search);
}
document.getElementById("console").hash = localStorage.getItem("console") ?? "";

const copyOf = (template) => document.getElementById(template).content.firstElementChild.cloneNode(true);
const textElement = (tag, textContent) => Object.assign(document.createElement(tag), { textContent });

// Returns the API's answer, or throws an error whose message is for the user.
async function request(path, method = "GET", body) {
  const options = { method, body: JSON.stringify(body), signal: AbortSignal.timeout(TIMEOUT_MS) };
  const response = await fetch(path, options).catch((cause) => {
    throw new Error("The blog does not answer.", { cause });
  });
  if (response.ok) return response.json();
  const problems = { 400: "Write 1 to 200 characters.", 404: "The post has been deleted." };
  throw Object.assign(new Error(problems[response.status] ?? `The blog answered ${response.status}.`), { status: response.status });
}

// Returns a function to call whenever the data may have changed. `alert` shows a failure until a later try works.
const loader = (alert, load) =>
  refresher(async () => {
    try {
      await load();
      alert.textContent = "";
    } catch (error) {
      alert.textContent = `Not loaded. ${error.message} Trying again.`;
      throw error; // so that the refresher repeats it
    }
  });

function section(tenant) {
  const root = copyOf("blog");
  const part = (selector) => root.querySelector(selector);
  const api = `/api/${tenant}`;
  root.dataset.tenant = tenant;
  part("h2").textContent = tenant;
  document.getElementById("blogs").append(root);

  // ---- saving ----

  // A failure leaves the user's text in its field. Without a stream, only the refresh shows the user's own change.
  const save = async (button, failure, write) => {
    const alert = button.form.querySelector(".problem");
    if (button.ariaDisabled === "true") return;
    button.ariaDisabled = "true"; // `disabled` would take the focus away
    alert.textContent = "";
    try {
      await write();
    } catch (error) {
      alert.textContent = `${failure} ${error.message}`;
    }
    button.ariaDisabled = "false";
    refresh();
  };

  // Only Enter or the button saves. A `change` event also fires when the user turns to another window.
  const onSubmit = (form, write) =>
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      save(form.querySelector("button"), "Not saved.", () => write(form.querySelector("input")));
    });

  const addTo = (path) => async (input) => {
    const text = input.value;
    await request(api + path, "POST", { [input.name]: text });
    if (input.value === text) input.value = "";
  };

  onSubmit(part(".add"), addTo("/posts"));

  // ---- the list ----

  let shown = false; // what changes after that is highlighted
  const rows = new Map(); // by the post's id

  const newRow = (id) => {
    const key = encodeURIComponent(id), item = copyOf("post");
    const edit = item.querySelector(".edit"), { title, confirm, discard } = edit.elements;
    const { body } = item.querySelector(".comment").elements;
    let stored = ""; // the title as the API last gave it
    let isEdited = false;
    const setEdited = (now) => (confirm.hidden = !(isEdited = now));
    item.dataset.key = key;

    title.addEventListener("input", () => setEdited(title.value !== stored));
    onSubmit(edit, async () => {
      ({ title: stored } = await request(`${api}/posts/${key}`, "PUT", { title: title.value }));
      setEdited(title.value !== stored);
    });
    onSubmit(item.querySelector(".comment"), addTo(`/comments/${key}`));
    discard.addEventListener("click", () => save(discard, "Not deleted.", async () => {
      await request(`${api}/posts/${key}`, "DELETE").catch((error) => {
        if (error.status !== 404) throw error;
      });
      setEdited(false);
      body.value = "";
    }));

    return {
      item,
      hasDraft: () => isEdited || body.value !== "",
      show(post) {
        item.querySelector(".comments").replaceChildren(...post.comments.map((text) => textElement("p", text)));
        stored = post.title;
        if (isEdited || title.value === stored) return;
        title.value = stored;
        item.classList.remove("changed");
        if (shown) requestAnimationFrame(() => item.classList.add("changed"));
      },
    };
  };

  // Rows stay where they are, because a field that leaves the document loses the focus.
  const showPosts = (posts) => {
    const ids = new Set(posts.map((post) => post.id));
    for (const [id, { item, hasDraft }] of rows) {
      item.querySelector(".deleted").hidden = ids.has(id);
      if (ids.has(id) || hasDraft()) continue;
      item.remove();
      rows.delete(id);
    }
    let previous;
    for (const post of posts) {
      if (!rows.has(post.id)) rows.set(post.id, newRow(post.id));
      const { item, show } = rows.get(post.id);
      show(post);
      if (!item.isConnected) part(".posts").insertBefore(item, previous ? previous.nextSibling : part(".posts").firstChild);
      previous = item;
    }
    part(".posts").dataset.loaded = shown = true;
  };

  const loadPosts = loader(part(".list-problem"), async () => showPosts(await request(`${api}/posts`)));

  const search = loader(part(".search-problem"), async () => {
    const words = part(".search").value;
    const titles = words ? await request(`${api}/search?${encodeURIComponent(words)}`) : [];
    if (words && titles.length === 0) titles.push("No post has these words.");
    part(".found").replaceChildren(...titles.map((title) => textElement("li", title)));
  });
  part(".search").addEventListener("input", search);

  const refresh = () => {
    loadPosts();
    search();
  };
  refresh(); // the page does not wait for the stream

  // ---- the stream ----

  const hear = (text) => {
    part(".heard").prepend(textElement("li", text));
    if (part(".heard").children.length > HEARD_MOST) part(".heard").lastElementChild.remove();
  };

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
    const urls = await request(`${api}/stream`);
    gateway = (gateway + 1) % urls.length;
    const { host } = new URL(urls[gateway], location.href);
    localStorage.setItem(gatewayKey, JSON.stringify({ name: `gateway-${gateway + 1}`, host }));
    showGateway(); // a tab gets no event for its own write
    return urls[gateway];
  };

  // `share` names who is listening, so that tabs of one tenant share a connection and tabs of two never do.
  connect(streamUrl, {
    share: tenant,
    tables: ["posts"],
    onReady: refresh,
    onChange: ({ op, table, key }) => {
      refresh();
      hear(`${op} ${table}${key && "/"}${key}`);
    },
    invalidateAll: refresh,
    spreadMs: 1000,
    onReset: (reason) => hear(`reset: ${reason}`),
    onLive: (isLive) => (part(".not-live").hidden = isLive),
    // The blog has no sign-in, so "unauthorized" only means that it gave no ticket.
    onState: (state) => {
      part(".state").textContent = state === "open" ? "connected" : "connecting";
      part(".state").dataset.state = state;
      showGateway();
    },
  });
}

for (const tenant of tenants.length > 0 ? tenants : ["acme", "globex"]) section(tenant);
