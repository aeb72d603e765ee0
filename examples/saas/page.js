// The live page. The stream only says that a row has changed; the rows come from the API, under row security.
import { connect, refresher } from 'rowbell';

const token = new URLSearchParams(location.search).get('token') ?? '';
document.cookie = `token=${encodeURIComponent(token)}; SameSite=Strict`;

/** @param {{title: string, done: boolean, comments: string[]}} task */
function taskItem({ title, done, comments }) {
  const item = document.createElement('li');
  item.textContent = [done ? `${title} (done)` : title, ...comments].join(' · ');
  return item;
}

// The refresher runs one request at a time, and repeats a failed one.
const refresh = refresher(async () => {
  const response = await fetch('/tasks', { signal: AbortSignal.timeout(30_000) });
  if (!response.ok) throw new Error(`GET /tasks: ${response.status}`);
  const tasks = await response.json();
  document.querySelector('ul')?.replaceChildren(...tasks.map(taskItem));
});

// A link expires, so each click asks for a new one.
document.querySelector('button')?.addEventListener('click', async () => {
  const { link } = await (await fetch('/portal', { method: 'POST' })).json();
  location.assign(link);
});

connect('http://127.0.0.1:8080/events', {
  withCredentials: true,
  share: token,
  onReady: refresh,
  onChange: refresh,
  onReset: refresh,
  onState: state => document.querySelector('output')?.replaceChildren(state),
});
