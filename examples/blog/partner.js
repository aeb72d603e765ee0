// The partner's inbox. The partner has no access to the stream, so this part of the page polls.
const POLL_MS = 500;
const TIMEOUT_MS = 30000;
const down = document.getElementById("down");
down.addEventListener("change", () => fetch("/partner/down", { method: down.checked ? "PUT" : "DELETE" }));

function line({ at, status, event }) {
  const item = document.createElement("li");
  item.dataset.status = status;
  const time = new Date(at * 1000).toLocaleTimeString();
  item.textContent = `${time} ${event.type} ${event.subject}: ${status === 200 ? "signature verified" : "answered 503"}`;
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
