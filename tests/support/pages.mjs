// The pages of the manual, as paths from the root of the repository, and their blocks of code.
import { readdirSync, readFileSync } from 'node:fs';

const pagesIn = folder => readdirSync(new URL(`../../${folder}`, import.meta.url), { withFileTypes: true })
  .flatMap(entry => entry.isDirectory() ? pagesIn(`${folder}/${entry.name}`) : `${folder}/${entry.name}`)
  .filter(path => path.endsWith('.md'));

// Two guides lie beside the files that they describe.
export const PAGES = [...pagesIn('docs'), 'examples/saas/README.md', 'packaging/compose.md'];
export const GUIDES = PAGES.filter(page => !/^docs\/(reference|internals)\//.test(page));

export const blocksOf = (text, language) =>
  [...text.matchAll(/^```(\w*)\n(.*?)^```/gms)].filter(match => match[1] === language).map(match => match[2]);
export const blocks = (page, language) => blocksOf(readFileSync(new URL(`../../${page}`, import.meta.url), 'utf8'), language);
