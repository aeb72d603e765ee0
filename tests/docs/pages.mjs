// The pages of the manual, as paths from the root of the repository.
import { readdirSync } from 'node:fs';

const pagesIn = folder => readdirSync(new URL(`../../${folder}`, import.meta.url), { withFileTypes: true })
  .flatMap(entry => entry.isDirectory() ? pagesIn(`${folder}/${entry.name}`) : `${folder}/${entry.name}`)
  .filter(path => path.endsWith('.md'));

export const PAGES = pagesIn('docs');
export const GUIDES = PAGES.filter(page => !/^docs\/(reference|internals)\//.test(page));
