// The example pages, the React hooks and the manual's snippets stay live, whatever the timing (client/story.mjs).
import { readFileSync } from 'node:fs';
import { after, before, test } from 'node:test';
import esbuild from 'esbuild';
import { forEachSeed } from '../story.mjs';
import { chromiumStart } from '../../support/chromium.mjs';

const SEEDS = 4;
const ORIGIN = 'http://localhost'; // Playwright answers each request itself
const root = new URL('../../../', import.meta.url).pathname;
const read = path => readFileSync(root + path, 'utf8');
const markup = example => read(`examples/${example}/index.html`).replace(/<script.*<\/script>|<link.*>/g, '');
const snippets = path => [...read(path).matchAll(/^```js\n(.*?)^```/gms)].map(([, code]) => code);

const OUTPUT = '<output></output><main></main>';
const HELPERS = `
  const show = value => (document.querySelector('output').textContent = value);
  const showPost = show, showPosts = show, id = 'p1', user = { id: 'ada' };
  async function fetchPosts() {
    const response = await fetch('/api/posts', { signal: AbortSignal.timeout(30_000) });
    if (!response.ok) throw new Error(response.status);
    return response.json();
  }`;
const component = (source, props) => `
  import { StrictMode, useState } from 'react';
  import { createRoot } from 'react-dom/client';
  import { useRow, useRowbell } from 'rowbell/react';
  ${HELPERS}
  ${source}
  const root = createRoot(document.querySelector('main'));
  window.render = props => root.render(<StrictMode><Post {...props} /></StrictMode>);
  render(${JSON.stringify(props)});`;

// Each has its kind in live_pages.mjs, its HTML and its script.
const PAGES = {
  'examples/blog': ['blog', markup('blog'), read('examples/blog/blog.js').replace('./rowbell.js', 'rowbell')],
  "the partner's inbox of examples/blog": ['partner', markup('blog'), read('examples/blog/partner.js')],
  'examples/saas': ['saas', markup('saas'), read('examples/saas/page.js')],
  'examples/vite': ['vite', markup('vite'), read('examples/vite/main.jsx')],
  'docs/browsers/stream.md': ['snippet', OUTPUT, HELPERS + snippets('docs/browsers/stream.md')[0]],
  'the plain EventSource of docs/browsers/stream.md': ['plain', OUTPUT, `${HELPERS}
    import { refresher } from 'rowbell';
    const refresh = refresher(async () => show(await fetchPosts()));
    ${snippets('docs/browsers/stream.md').find(code => code.includes('new EventSource'))}`],
  'docs/browsers/rows.md': ['snippet', OUTPUT, HELPERS + snippets('docs/browsers/rows.md')[0]],
  'client/README.md': ['snippet', OUTPUT, HELPERS + snippets('client/README.md')[0]],
  'useRowbell with TanStack Query': ['useRowbell', OUTPUT, component(`
    import { QueryClient, QueryObserver } from '@tanstack/query-core';
    import { queryClientOptions } from 'rowbell/tanstack';
    const client = new QueryClient({ defaultOptions: { queries: { retry: true, retryDelay: 1000 } } });
    new QueryObserver(client, { queryKey: ['posts'], queryFn: fetchPosts }).subscribe(({ data }) => show(data));
    function Post({ share }) {
      return useRowbell('/events', queryClientOptions(client, { keysByTable: { posts: [['posts']] }, share })).state;
    }`, {})],
  'useRow': ['useRow', '<main></main>', component(`
    import { connectRows } from 'rowbell/rows';
    const rows = connectRows('/events');
    function Post({ id }) {
      const [post, setPost] = useState();
      useRow(rows, 'posts/' + id, async () => setPost({ id, version: await fetchPosts() }));
      return <output>{post?.id === 'p1' && post.version}</output>;
    }`, { id: 'p1' })],
};

const ASSERT = `data:text/javascript,const ok = (holds, message) => { if (!holds) throw new Error(message); };
  export default { ok, equal: (actual, expected, message) => ok(actual === expected, message) };`;

function bundle(contents, format) {
  const stdin = { contents, loader: 'jsx', resolveDir: `${root}tests/client/browser` };
  const imports = { alias: { 'node:assert/strict': ASSERT }, nodePaths: [`${root}tests/node_modules`] };
  const options = { stdin, ...imports, format, bundle: true, jsx: 'automatic', write: false };
  return esbuild.buildSync(options).outputFiles[0].text;
}

let browser, page, files;

before(async () => {
  browser = await chromiumStart();
  page = await browser.newPage();
  await page.addInitScript(bundle('import "./live_pages.mjs"', 'iife'));
  await page.route('**', route => route.fulfill(files[new URL(route.request().url()).pathname] ?? { status: 404 }));
});

after(() => browser?.close());

for (const [name, [kind, html, script]] of Object.entries(PAGES)) {
  test(`a live page advances and ends with the newest state: ${name}`, async () => {
    files = {
      '/': { contentType: 'text/html', body: html },
      '/page.js': { contentType: 'text/javascript', body: bundle(script, 'esm') },
    };
    await forEachSeed('tests/client/browser/live.test.mjs', SEEDS, async seed => {
      await page.goto(`${ORIGIN}/?tenant=acme`);
      await page.evaluate(([kind, seed]) => window.playStory(kind, '/page.js', seed), [kind, seed]);
    });
  });
}
