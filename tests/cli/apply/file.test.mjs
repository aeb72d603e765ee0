// rowbell.yaml as editors save it and as people mistype it.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import Ajv from 'ajv';
import * as yaml from 'js-yaml';
import { blocks } from '../../support/world.mjs';
import { LONG } from '../../support/long.mjs';
import { HANG, project, secret } from './project.mjs';

const FILE = `tables:
  posts:
    scope: tenant
    soft_delete: team
subscriptions:
  hook:
    kind: webhook
    url: https://a.example/x
    types: [posts.create, posts.update]
    max_in_flight: 3
    ordered: true
    signature: body
`;
const utf16 = text => Buffer.from(`\ufeff${text}`, 'utf16le');
const directives = count => Array.from({ length: count }, (_, i) => `%TAG !a${i}! x\n`).join('');

test('file: other spellings give the same plan', { ...HANG, ...LONG }, async t => {
  const p = await project(t);
  p.write(FILE);
  const expected = await p.plan();
  assert.equal(expected.length, 2);
  for (const [what, text] of Object.entries({
    'BOM and CRLF': `\ufeff${FILE.replaceAll('\n', '\r\n')}`,
    'CR': FILE.replaceAll('\n', '\r'),
    'UTF-16': utf16(FILE),
    'no last line end, and markers': `---\n${FILE}...`,
    'blanks and comments': FILE.replaceAll('\n', ' \t # note\n'),
    'a tab after the colon': FILE.replaceAll(': ', ':\t'),
    'quotes': FILE.replace(/(\w+): ([^[\n]+)/g, '"$1": \'$2\''),
    'capitals': FILE.replace('tables', 'Tables').replace('  posts', '  POSTS').replace('kind: webhook', 'Kind: Webhook').replace('true', 'YES').replace('body', 'Body'),
    'flags and camel case': FILE.replace('soft_delete', 'soft-delete').replace('max_in_flight', 'maxInFlight').replace('types', 'type'),
    'a list in one text': FILE.replace(/\[(.*)\]/, '$1'),
    'JSON with tabs': JSON.stringify(yaml.load(FILE), null, '\t'),
    'anchors': `x-hook: &hook {kind: webhook, ordered: false}\n${FILE.replace('kind: webhook', '<<: *hook')}`,
    'directives': `%YAML 1.1\n${directives(100)}---\n${FILE}`,
    'defaults': FILE.replace('tenant', '${NOT_SET:-tenant}').replace('ordered', 'allow_http: off\n    ordered'),
  })) {
    p.write(text);
    assert.deepEqual(await p.plan(), expected, what);
  }
});

test('file: a mistake is named with its line and its cause', HANG, async t => {
  const p = await project(t);
  Object.assign(p.env, { PARTNER_SECRET: secret('A'), EMPTY: '' });
  const bomb = Array.from({ length: 12 }, (_, i) => `x-${i + 1}: &a${i + 1} [${`*a${i}, `.repeat(9)}]`).join('\n');
  const chain = Array.from({ length: 140 }, (_, i) => `x-${i + 1}: &a${i + 1} [*a${i}]`).join('\n');
  for (const [text, message] of [
    [FILE.replace('    scope', '\tscope'), /:3: .*tab/],
    [FILE.replace('    scope', '\u00a0\u00a0\u00a0\u00a0scope'), /:3: .*no-break/],
    [FILE.replace('tenant', '“tenant”'), /:3: curly quotes/],
    [FILE.replace('tenant', '"tenant'), /:3: .*quote not closed/],
    [Buffer.from(FILE.replace('tenant', 'ténant'), 'latin1'), /:3: .*UTF-8/],
    [FILE.replace('tenant', '"a\\0b"'), /:3: .*NUL/],
    [FILE.replace(' tenant', ''), /:3: posts: scope: the value is missing/],
    [FILE.replace('scope', 'scop'), /:3: posts: there is no key scop for tables: the nearest is scope/],
    ['types:\n  post.saved: {from: posts, settle: 2s}', /:2: post.saved: settle is a key of track/],
    [FILE.replace('tables', 'tabels'), /:1: .*the nearest is tables/],
    [FILE.replace('soft_delete', 'scope'), /:4: scope is there twice, first in line 3/],
    [FILE.replace('soft_delete', 'Scope'), /:4: posts: scope is given twice/],
    ['tables:\n  - posts', /:1: tables: expected names/],
    [FILE.replace('webhook', 'hook'), /:7: hook: .*kind, with one of webhook, index, worker/],
    [FILE.replace('webhook', 'worker'), /:8: hook: there is no key url for worker/],
    [FILE.replace(/\[.*\]/, '*'), /:9: .*starts with \* in quotes/],
    [FILE.replace(/\[.*\]/, '*.delete'), /:9: .*starts with \* in quotes/],
    [FILE.replace(/\[.*\]/, '[${A}]'), /:9: .*put \${NAME} in quotes/],
    [FILE.replace(': 3', ': 65'), /:10: hook: max_in_flight: 65: expected a whole number from 1 to 64/],
    [FILE.replace('true', 'maybe'), /:11: hook: ordered: /],
    [`${FILE}    secret: \${PARTNER_SECRT}`, /:13: .*PARTNER_SECRT is not set: did you mean PARTNER_SECRET\?/],
    [`${FILE}    scope: \${EMPTY}`, /:13: .*EMPTY is empty/],
    [`${FILE}    scope: \${A B}`, /:13: .*expected \${NAME}/],
    [`${FILE}    secret: ${secret('A')}`, /:13: hook: secret: a secret does not belong in the file/],
    [`${FILE}    secret_file: nowhere.txt`, /:13: .*nowhere.txt: No such file/],
    [`${FILE}    ca: !!binary AAAA`, /:13: tags/],
    [`${FILE}---\ntables:`, /:13: a second document/],
    [`x-0: &a0 [a]\n${bomb}`, /:7: more than 200000 values/],
    [`x-0: &a0 [a]\n${chain}`, /nested more than 100 levels/],
    [`${directives(101)}---\n${FILE}`, /:1: more than 100 %TAG directives/],
    ...['\n', '\r', '\u0085', '\u2028'].map(end =>
      [`${directives(5000).replaceAll('\n', end)}---`, /:1: more than 100 %TAG/]),
    [utf16(`${directives(5000)}---`), /:1: more than 100 %TAG/],
    [`${FILE}...\n${directives(5000)}---`, /:13: more than 100 %TAG/],
    [`%TAG !a! ${'x'.repeat(1 << 20)}\n---\n${'abcde'.replace(/./g, '!a!x x-$&: 1\n')}`, /:6: more than .* 4 MiB/],
    [`x-a: ${'{<<: '.repeat(90)}{${Array.from({ length: 3000 }, (_, i) => `k${i}`)}}${'}'.repeat(90)}`,
      /<< merges more than 200000/],
    [`${FILE}    scope:`, /:13: hook: scope: the value is missing/],
    [`${FILE}    scope: ""`, /subscription hook: the scope may not be ''/],
    [`${FILE}    scope: \${NO_TENANT:-}`, /subscription hook: the scope may not be ''/],
    [`${FILE}    scope: \${NO_TENANT}`, /:13: hook: scope: the variable NO_TENANT is not set/],
    [`${FILE}    scope: null`, /:6: subscription hook: scope has no value, and none is stored/],
    ['['.repeat(1_000_000), /:1: nested more than 100 levels/],
    [`#${' '.repeat(5_000_000)}`, /more than 4 MiB/],
  ]) await p.refuses(text, message);
  assert.equal(p.sql('select count(*) from rowbell.published'), '0');
});

test('file: no, 010 and dates stay text, and so does a variable', { ...HANG, ...LONG }, async t => {
  const p = await project(t);
  p.env.SCOPE = '\'}, b: {x: "#';
  await p.apply(`subscriptions:\n${['no', '010', '2026-01-01', '1e3', '${SCOPE}', '$${SCOPE}'].map((scope, i) =>
    `  s${i}:\n    kind: worker\n    types: '*'\n    scope: ${scope}\n`).join('')}`);
  assert.equal(p.sql('select string_agg(scope, \' \' order by name) from rowbell.subscriptions'), `no 010 2026-01-01 1e3 ${p.env.SCOPE} \${SCOPE}`);
  const exported = yaml.load((await p.exits(0, 'export')).out);
  assert.deepEqual(Object.values(exported.subscriptions).map(({ scope }) => scope), ['no', '010', '2026-01-01', '1e3', '${SCOPE}', '$${SCOPE}']);
});

test('file: JSON may escape any character, and the export is sorted by name', { ...HANG, ...LONG }, async t => {
  const p = await project(t);
  await p.apply(String.raw`{"types": {"zz": {"description": "\ud83d\udd14 \\ud83d \u00e9\/"}, "a.long": {}}}`);
  assert.equal(p.sql('select description from rowbell.event_types where type = \'zz\''), String.raw`🔔 \ud83d é/`);
  assert.deepEqual(Object.keys(yaml.load((await p.exits(0, 'export')).out).types), ['a.long', 'zz']);
});

test('file: the JSON Schema has every flag, accepts the guide and refuses a typo', { ...HANG, ...LONG }, async t => {
  const p = await project(t);
  const schema = JSON.parse((await p.exits(0, 'generate', 'schema')).out);
  const valid = new Ajv({ allowUnionTypes: true, strictRequired: false }).compile(schema);
  for (const text of [FILE, ...blocks('docs/setup/apply.md', 'yaml')]) assert.ok(valid(yaml.load(text)), JSON.stringify(valid.errors));
  for (const [right, wrong] of [['scope', 'scop'], ['webhook', 'worker'], ['tables', 'tabels']]) assert.ok(!valid(yaml.load(FILE.replace(right, wrong))));
  for (const kind of schema.properties.subscriptions.additionalProperties.oneOf) {
    const { out } = await p.exits(0, 'subscription', 'add', kind.properties.kind.const, '--help');
    const flags = out.split('Flags of every')[0].match(/^ {2}--[\w-]+/gm).map(flag => flag.slice(4).replace(/^no-|(?<=^body)-(file|for)$/, '').replaceAll('-', '_'));
    const spellings = flag => [flag, `${flag}s`, `${flag}es`, flag.replace(/y$/, 'ies')];
    // These flags are actions, which a file cannot declare.
    const actions = kind.properties.secret ? ['ed25519'] : kind.properties.kind.const === 'nats' ? ['credentials_file'] : [];
    if (kind.properties.kind.const !== 'worker') actions.unshift('replace_key');
    assert.deepEqual(flags.filter(flag => !spellings(flag).some(key => kind.properties[key])), actions);
  }
});
