// Runs a page as a reader does: its sh, sql and yaml blocks in order. Each block of rowbell.yaml is added to the page's file, which is
// then applied. So a later block shows only the entries and keys that it adds or changes.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dump, load } from 'js-yaml';

const SECTIONS = ['tables', 'types', 'subscriptions', 'schedules'];
const SECRET = `whsec_${Buffer.alloc(32, 'manual').toString('base64')}`;

/** Whether a yaml block is a part of rowbell.yaml, and not of another file such as compose.yaml. @param {string} block */
export function isDeclaration(block) {
  const keys = [...block.matchAll(/^([^\s#][^:\n]*)/gm)].map(([, key]) => key);
  return keys.length > 0 && keys.every(key => key === 'name' || key.startsWith('x-') || SECTIONS.includes(key));
}

/**
 * The text of a file with these blocks. Sections and entries are merged; a key of an entry, such as `body`, gets its last value.
 * @param {string[]} parts
 */
export function merged(...parts) {
  if (parts.length === 1) return parts[0];
  /** @type {Record<string, Record<string, object>>} */
  const file = {};
  for (const [key, value] of parts.flatMap(part => Object.entries(/** @type {typeof file} */ (load(part))))) {
    if (!SECTIONS.includes(key)) file[key] = value;
    else for (const [name, entry] of Object.entries(value)) (file[key] ??= {})[name] = { ...file[key][name], ...entry };
  }
  return dump(file, { lineWidth: -1 });
}

/** A script that writes rowbell.yaml into the current folder. Each variable that is still unset gets a signing secret as its value. @param {string} file */
export function writing(file) {
  const variables = new Set([...file.matchAll(/(?<!\$)\$\{(\w+)\}/g)].map(([, name]) => name));
  const exports = [...variables].map(name => `export ${name}=\${${name}:-${SECRET}}\n`).join('');
  return `${exports}cat >rowbell.yaml <<'END_OF_FILE'\n${file}END_OF_FILE\n`;
}

/** A script that writes a file with these blocks, and applies it. @param {string[]} parts */
export const applying = (...parts) => `${writing(merged(...parts))}rowbell apply\n`;

/** Points the webhooks of a block at a test's receiver. Their paths stay. @type {(block: string, origin: string) => string} */
export const toReceiver = (block, origin) => block.replace(/^( +)url: https:\/\/[^/\s]+/gm, `$1allow_http: true\n$1url: ${origin}`);

/** The script, in a new folder that is removed after the test. @param {import('node:test').TestContext} t @param {string} script */
export function inNewFolder(t, script) {
  const folder = mkdtempSync(`${tmpdir()}/rowbell-page-`);
  t.after(() => rmSync(folder, { recursive: true }));
  return `cd ${folder}\n${script}`;
}

/**
 * The blocks of a page that a reader runs. `input` is for psql if the language is sql, and otherwise for a shell in the page's folder.
 * If the next block plans or applies the file, a yaml block only writes it.
 * @param {string} page a path from the root of the repository
 * @param {string[]} assumed what rowbell.yaml has before the page begins
 * @returns {{language: string, printed: string, input: string}[]}
 */
export function steps(page, ...assumed) {
  const text = readFileSync(new URL(`../../${page}`, import.meta.url), 'utf8');
  const all = [...text.matchAll(/^```(sh|sql|yaml)\n(.*?)^```/gms)]
    .map(([, language, printed]) => ({ language, printed, input: printed }))
    .filter(({ language, printed }) => language !== 'yaml' || isDeclaration(printed));
  const parts = [...assumed];
  return all.map((step, index) => {
    if (step.language !== 'yaml') return step;
    parts.push(step.printed);
    const next = all[index + 1], isAppliedNext = next?.language === 'sh' && /\browbell (plan|apply|release)\b/.test(next.printed);
    return { ...step, input: isAppliedNext ? writing(merged(...parts)) : applying(...parts) };
  });
}
