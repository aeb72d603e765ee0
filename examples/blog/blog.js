// The blog's page: a section for each tenant. It loads and saves through the blog's API, and works without the stream.
// The stream only says when to fetch again.
import { connect, refresher } from "./rowbell.js";

const HEARD_MOST = 8;
const TIMEOUT_MS = 30000;
const SEARCH_AGAIN_MS = 1000;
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
async function request(path, method = "GET", body, headers) {
  const options = { method, headers, body: JSON.stringify(body), signal: AbortSignal.timeout(TIMEOUT_MS) };
  const unanswered = (cause) => {
    throw new Error("The blog does not answer.", { cause });
  };
  const response = await fetch(path, options).catch(unanswered);
  if (response.ok) return response.json().catch(unanswered);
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
  // Only a refusal shows that nothing was written. After any other failure, the next list may show that it was.
  const save = async (button, done, write) => {
    const alert = button.form.querySelector(".problem");
    if (button.ariaDisabled === "true") return;
    button.ariaDisabled = "true"; // `disabled` would take the focus away
    alert.textContent = "";
    try {
      await write();
    } catch (error) {
      const isRefused = error.status < 500;
      alert.textContent = isRefused ? `Not ${done}. ${error.message}` : `Perhaps not ${done}. ${error.message} It is safe to try again.`;
    }
    button.ariaDisabled = "false";
    refresh();
  };

  // Only Enter or the button saves. A `change` event also fires when the user turns to another window.
  const onSubmit = (form, write) =>
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      save(form.querySelector("button"), "saved", write);
    });

  // Lets a form add its text. The text keeps its key until it is known to be saved, so a second try adds no duplicate.
  // Returns a function to call with the keys that the API lists.
  const addWith = (form, path) => {
    const input = form.querySelector("input");
    let sent; // the text and key of the last try
    const settle = () => {
      if (input.value === sent?.text) input.value = "";
      sent = undefined;
      form.querySelector(".problem").textContent = "";
    };
    onSubmit(form, async () => {
      if (input.value !== sent?.text) sent = { text: input.value, key: crypto.randomUUID() };
      const mine = sent;
      await request(api + path, "POST", { [input.name]: mine.text }, { "Idempotency-Key": mine.key }).catch((error) => {
        if (mine === sent) throw error; // or else a list has had it meanwhile
      });
      settle();
    });
    return (keys) => sent && keys.includes(sent.key) && settle();
  };

  const onPostsListed = addWith(part(".add"), "/posts");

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
    const onCommentsListed = addWith(item.querySelector(".comment"), `/comments/${key}`);
    discard.addEventListener("click", () => save(discard, "deleted", async () => {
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
        item.querySelector(".comments").replaceChildren(...post.comments.map((comment) => textElement("p", comment.body)));
        onCommentsListed(post.comments.map((comment) => comment.key));
        stored = post.title;
        if (isEdited && title.value === stored) {
          setEdited(false);
          edit.querySelector(".problem").textContent = "";
        }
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
    onPostsListed([...ids]);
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

  let searchTimer;
  const search = loader(part(".search-problem"), async () => {
    clearTimeout(searchTimer);
    const words = part(".search").value;
    const { titles, is_behind: isBehind } = words ? await request(`${api}/search?${encodeURIComponent(words)}`) : { titles: [] };
    if (isBehind) searchTimer = setTimeout(search, SEARCH_AGAIN_MS);
    part(".indexing").hidden = !isBehind;
    if (words && titles.length === 0) titles.push(isBehind ? "No post found so far." : "No post has these words.");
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

  // An open connection is not enough: without relays or dispatchers, it brings no changes.
  // The blog has no sign-in, so "unauthorized" only means that it gave no ticket.
  const showState = () => {
    const { state, isLive } = connection;
    part(".state").textContent = state !== "open" ? "connecting" : isLive ? "connected" : "delayed";
    Object.assign(part(".state").dataset, { state, isLive });
    part(".not-live").hidden = isLive;
    showGateway();
  };

  // `share` names who is listening, so that tabs of one tenant share a connection and tabs of two never do.
  const connection = connect(streamUrl, {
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
    onLive: showState,
    onState: showState,
  });
}

for (const tenant of tenants.length > 0 ? tenants : ["acme", "globex"]) section(tenant);
