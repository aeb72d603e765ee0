// The partner's inbox. The partner has no access to the stream, so this part of the page polls.
const POLL_MS = 500;
const TIMEOUT_MS = 30000;
const down = document.getElementById("down");
down.addEventListener("change", async () => {
  const isDown = down.checked;
  const options = { method: isDown ? "PUT" : "DELETE", signal: AbortSignal.timeout(TIMEOUT_MS) };
  const response = await fetch("/partner/down", options).catch(() => {});
  if (!response?.ok) {
    down.checked = !isDown;
    shown = undefined; // the request may have arrived, so the next poll sets the box
  }
  document.getElementById("partner-problem").textContent = response?.ok ? "" : "The partner did not answer. The box shows its last known state.";
});

// An update shows each changed member with its former value. A create or delete shows the whole post.
function details({ object = {}, changed = Object.keys(object), previous = {} }) {
  return changed.map((member) => {
    const values = [previous, object].filter((side) => member in side).map((side) => JSON.stringify(side[member]));
    return Object.assign(document.createElement("div"), { textContent: `${member}: ${values.join(" → ")}` });
  });
}

function line({ at, status, event }) {
  const item = document.createElement("li");
  item.dataset.status = status;
  const time = new Date(at * 1000).toLocaleTimeString();
  item.textContent = `${time} ${event.type} ${event.subject}: ${status === 200 ? "signature verified" : "answered 503"}`;
  item.append(...details(event.data ?? {}));
  return item;
}

let shown;
async function refresh() {
  const text = await (await fetch("/partner/inbox", { signal: AbortSignal.timeout(TIMEOUT_MS) })).text();
  if (text === shown) return;
  shown = text;
  const inbox = JSON.parse(text);
  down.checked = inbox.down;
  document.getElementById("inbox").replaceChildren(...inbox.requests.map(line));
  const [latest] = inbox.requests;
  if (latest) document.getElementById("latest").textContent = `dev/rowbell event show ${latest.event.id}`;
}

for (;;) {
  await refresh().catch(() => {}); // dev/up restarts the blog
  await new Promise((resolve) => setTimeout(resolve, POLL_MS));
}
