// The half of live.test.mjs that runs in Chromium. It gives a page the clock, stream and API of a story.
import { Story } from '../story.mjs';

// React's scheduler prefers setImmediate, so the story can wait until React has no task left.
const tasks = [], channel = new MessageChannel();
channel.port1.onmessage = () => tasks.shift()();
window.setImmediate = task => (tasks.push(task), channel.port2.postMessage(null));
async function rendered() {
  while (tasks.length > 0) await new Promise(window.setImmediate);
}

const numberIn = text => Number(/\d+/.exec(text ?? '')?.[0] ?? 0);
const textOf = selector => document.querySelector(selector)?.textContent;
const showsInOutput = { shown: () => numberIn(textOf('output')), body: version => version };
const title = () => document.querySelector('.posts input');

// For each page: its API's answer for a version, and what Story.play() asks for.
const PAGES = {
  blog: () => ({
    body: version => [{ id: 'p1', title: `title ${version}`, comments: [] }],
    shown: () => numberIn(title()?.value),
    steps: { focus: () => title()?.focus() },
    hasTimeout: true,
  }),
  partner: () => ({
    body: id => ({ down: false, requests: [{ at: 0, status: 200, event: { id } }] }),
    shown: () => numberIn(textOf('#latest')),
    hasTimeout: true,
    polls: true,
  }),
  saas: () => ({
    body: version => [{ title: `task ${version}`, done: false, comments: [] }],
    shown: () => numberIn(textOf('li')),
    hasTimeout: true,
  }),
  vite: () => ({ shown: () => numberIn(textOf('[role=log]')), key: String }),
  snippet: () => ({ ...showsInOutput, hasTimeout: true }),
  // The browser resumes a plain EventSource by itself, so a disconnect does nothing here.
  plain(story) {
    story.isStreamUp = true;
    window.EventSource = class extends story.host.EventSource {
      constructor(url) {
        super(new URL(url, location.href));
      }
      addEventListener(type, run) {
        if (type === 'open') this.onOpen = run;
        else super.addEventListener(type, run);
      }
      opened() {
        super.opened();
        this.onOpen?.();
      }
      fail() {}
    };
    return { ...showsInOutput, hasTimeout: true };
  },
  // The component starts again with another connection.
  useRowbell: () => ({ ...showsInOutput, steps: { reconnect: () => window.render({ share: crypto.randomUUID() }) } }),
  // The output is empty while it has another row than p1.
  useRow() {
    const show = id => () => window.render({ id });
    return { ...showsInOutput, steps: { p1: show('p1'), p2: show('p2') }, calm: show('p1') };
  },
};

window.playStory = async (kind, script, seed) => {
  const story = new Story(seed);
  story.replaceGlobals();
  const page = { ...PAGES[kind](story), rendered };
  Object.defineProperty(navigator, 'locks', { value: undefined }); // the story cannot order real locks
  const response = (status, body) =>
    ({ ok: status === 200, status, json: async () => body, text: async () => JSON.stringify(body) });
  window.fetch = async (url, { method, signal } = {}) => {
    if (method === 'HEAD') return response(502);
    if (url.endsWith('/stream')) return response(200, ['/events']);
    return story.read(signal).then(version => response(200, page.body(version)), error => {
      if (signal?.aborted || story.dice.chance(0.5)) throw error;
      return response(500, undefined);
    });
  };
  // Not import(), which partner.js would never finish.
  const element = Object.assign(document.createElement('script'), { type: 'module', src: script });
  await new Promise((onload, onerror) => document.head.append(Object.assign(element, { onload, onerror })));
  await story.play(page);
};
