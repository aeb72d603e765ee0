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

/**
 * Returns the API's answer. The page shows a failure until the next request works.
 * @param {string} method
 * @param {string} path
 */
async function request(method, path) {
  const response = await fetch(path, { method, signal: AbortSignal.timeout(30_000) }).catch(() => undefined);
  const problem = response?.ok ? '' : `${method} ${path} has failed: ${response?.status ?? 'no answer'}`;
  document.querySelector('#problem')?.replaceChildren(problem);
  if (!response?.ok) throw new Error(problem);
  return response.json();
}

// The refresher runs one request at a time, and repeats a failed one.
const refresh = refresher(async () => {
  const tasks = await request('GET', '/tasks');
  document.querySelector('ul')?.replaceChildren(...tasks.map(taskItem));
});
refresh(); // the page does not wait for the stream

// A link expires, so each click asks for a new one.
document.querySelector('button')?.addEventListener('click', async () => {
  const { link } = await request('POST', '/portal');
  location.assign(link);
});

connect('http://127.0.0.1:8080/events', {
  withCredentials: true,
  share: token,
  onReady: refresh,
  onChange: refresh,
  onReset: refresh,
  onLive: isLive => document.querySelector('#not-live')?.toggleAttribute('hidden', isLive),
  onState: state => document.querySelector('output')?.replaceChildren(state),
});
