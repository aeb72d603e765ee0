// The commands that the manual names in its sentences, and those that doctor advises, are given to the real CLI.
// examples.test.mjs runs the commands of code blocks.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { globSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { after, test } from 'node:test';
import { PAGES } from '../support/pages.mjs';

const root = new URL('../../', import.meta.url).pathname;
const folder = mkdtempSync(`${tmpdir()}/rowbell-advice-`);
after(() => rmSync(folder, { recursive: true }));
writeFileSync(`${folder}/rowbell.yaml`, 'tables:\n');

const USAGE_ERROR = 2;
// These start without a database, or read a file of their own format. Only their words and flags are checked.
const ONLY_PARSED = /^(dev|console|portal|check|tail|endpoint import)\b|--databases|--secret-file/;
const PLACEHOLDERS = { ID: '1', SEQ: '1', '{names}': 'a,b', '{name}': 'a' };

// The folder has no server's socket, and no variable is inherited. So a command that is accepted ends when it connects.
const env = { ROWBELL_DATABASE_URL: `host=${folder}`, ROWBELL_TARGET_DATABASE_URL: `host=${folder} dbname=target`,
  ROWBELL_SECRET_KEY: randomBytes(32).toString('base64') };
/** @param {string[]} words */
const rowbell = words => spawnSync(`${process.env.ROWBELL_TEST_BIN}/cli/rowbell`, words, { env, cwd: folder, encoding: 'utf8', input: '' });

/** @type {(line: string) => string[]} */
const wordsOf = line => [...line.replace(/ *[>|] *[\w.]+$/, '').matchAll(/'([^']*)'|"([^"]*)"|\S+/g)]
  .map(([word, single, double]) => single ?? double ?? PLACEHOLDERS[word] ?? word);

/**
 * Returns why the CLI refuses a command, or undefined. One that is not whole may lack arguments and the value of its last flag.
 * @param {string[]} words
 * @param {boolean} isWhole
 */
function refusal(words, isWhole) {
  const given = words.filter(word => word !== '...');
  const tries = isWhole && !words.includes('...') && !ONLY_PARSED.test(words.join(' ')) ? [words]
    : [['--help', ...given], ['--help', ...given, 'VALUE']];
  let result;
  for (const line of tries) {
    result = rowbell(line);
    assert.notEqual(result.status, null, `${result.error ?? result.signal}`);
    if (result.status !== USAGE_ERROR) return undefined;
  }
  return result?.stderr.trim();
}

/** @typedef {{ place: string, words: string[], isWhole: boolean }} Mention */

/** @param {Mention[]} mentions @param {number} least how many there are at least, so that a search that finds nothing fails */
function assertAccepted(mentions, least) {
  assert.ok(mentions.length >= least, `only ${mentions.length} commands were found`);
  const refusals = new Map();
  const refused = mentions.flatMap(({ place, words, isWhole }) => {
    const key = `${isWhole} ${words}`;
    if (!refusals.has(key)) refusals.set(key, refusal(words, isWhole));
    return refusals.get(key) ? `${place}: rowbell ${words.join(' ')}: ${refusals.get(key)}` : [];
  });
  assert.ok(refused.length === 0, refused.join('\n'));
}

const help = rowbell(['help', 'all']).stdout;
const NOUNS = help.match(/(?<=^ {2})[a-z]+$/gm);
const COMMAND = new RegExp(`^(?:rowbell (?=[a-z])|(?=(?:${NOUNS.join('|')}) [a-z-]+ --))(.*)`);

/**
 * Finds the commands between backticks. The reader types one as it is if the text says to run it, or if it has the
 * program's name and a flag's value. Other spans only name a command or a flag.
 * @type {(place: string, text: string) => Mention[]}
 */
const mentionsIn = (place, text) => [...text.replace(/\s+/g, ' ').matchAll(/(\b[Rr]un \[?)?`([^`]+)`/g)]
  .flatMap(([, run, span]) => span.split(' && ').flatMap(part => {
    const line = COMMAND.exec(part)?.[1];
    return line ? { place, words: wordsOf(line), isWhole: Boolean(run) || /^rowbell .* --\S+ [^-]/.test(part) } : [];
  }));

/** @type {(path: string) => string} */
const read = path => readFileSync(root + path, 'utf8');

test('the CLI accepts each command in a sentence of the manual', () => {
  const pages = ['README.md', ...PAGES.filter(page => page !== 'docs/reference/cli.md')]; // that page is made from the parser's table
  assertAccepted(pages.flatMap(page => mentionsIn(page, read(page).replace(/^ *```.*?^ *```/gms, ''))), 300);
});

const CHECKS = readdirSync(`${root}schema/status`).map(name => `schema/status/${name}`);

test('the CLI accepts each command in the advice of doctor', () => {
  assertAccepted(CHECKS.flatMap(path => mentionsIn(path, read(path).replace(/^ *--.*/gm, ''))), 10);
});

// A message has no backticks. Its command is the program, a noun, a verb if that is followed by no other word, and flags.
test('the CLI accepts each command in a message of the schema or the CLI', () => {
  const command = new RegExp(String.raw`\b(?:[Rr]un|[Ss]ee|[Uu]se|with|:) rowbell ((?:${NOUNS.join('|')}) [a-z][a-z-]+|[a-z]+)(?: (?:%\S*[sLI]|[A-Z]+))?((?: --[a-z-]+)?)`, 'g');
  const files = globSync(['schema/**/*.sql', 'cli/**/*.c'], { cwd: root });
  assertAccepted(files.flatMap(place => [...read(place).replace(/^ *(--|\/\/).*/gm, '').replace(/(['"])\n *\1/g, '').matchAll(command)]
    .map(([, words, flag]) => ({ place, words: wordsOf(words + flag), isWhole: false }))), 80);
});

// A remedy is an array of words: '{timer,list}', or array['backfill', 'start', s.name]. Each expression in it stands for
// a name. One that is continued with || is not whole.
test('the CLI accepts each remedy of doctor', () => {
  const starts = [...NOUNS, 'migrate'].join('|');
  const remedy = new RegExp(String.raw`command => '\{(.*?)\}'|array\[('(?:${starts})',(?:[^\[\]]|\[\d\])*)\](\s*\|\|)?`, 'g');
  assertAccepted(CHECKS.flatMap(place => [...read(place).matchAll(remedy)].map(([, literal, list, continued]) => {
    const items = list?.replace(/case when .*? then ('.*?') end/gs, '$1').replace(/\(.*\)/s, '').split(',');
    const words = literal?.split(',') ?? items.map(item => /^\s*'(.*)'$/.exec(item)?.[1] ?? '1');
    return { place, words, isWhole: !continued };
  })), 30);
});
