// Which events a text selects, and where the text itself must not appear.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { psql } from '../../support/world.mjs';
import { namesOf, openShop, refused } from './shop.mjs';

const hex = words => Buffer.from(words).toString('hex');
const record = (shop, words, scope = 'acme') => shop.sql(`select rowbell.record('note.made', '${hex(words)}',
  $j$${JSON.stringify({ words })}$j$, ${scope ? `'${scope}'` : 'null'})`);

async function openNotes(t) {
  const shop = await openShop(t);
  await shop.sql(`select rowbell.declare_type('note.made')`);
  return shop;
}

// A text, what has it, and what does not.
const SPELLINGS = [
  ['ann@x.de', ['ann@x.de', 'Ann@X.DE', 'to:\nann@x.de.', '<ann@x.de>', '\\u003cann@x.de\\u003e', 'ann\\u0040x.de', '?to=ann%40x.de&a', 'a%20ann@x.de',
    'so...ann@x.de', '-ann@x.de'],
  ['joann@x.de', 'jöann@x.de', 'j\\u00f6ann@x.de', 'jo.ann@x.de', 'jo+ann@x.de', 'jo_ann@x.de', 'ann@x.de.org', 'ann@x.dev', 'ann@xade', 'ann@x.de\\u00e4']],
  ['Jörg "J" O\'Neil', ['Jörg "J" O\'Neil\'s order', '{"name": "J\\u00f6rg \\"J\\" O\\u0027Neil"}'], ['Jörg "J" O\'Neill', 'Jorg "J" O\'Neil']],
  ['Ann  D’Arcy', ['Ann D\'Arcy', 'Ann\u00a0D’Arcy', 'Ann \r\n\tD\'Arcy', '?q=Ann+D%27Arcy', 'Ann\\u00a0D\\u2019Arcy'], ['AnnD\'Arcy', 'Ann-D\'Arcy']],
  ['+49 (30) 12', ['call+49 (30) 12'], ['+49 (30) 123', '49 30 12']],
  ['a\\b/c.*[d', ['a\\b/c.*[d', JSON.stringify('a\\b/c.*[d').replace('/', '\\/')], ['a\\b/cc[d']],
  ['田中太郎', ['こんにちは田中太郎様', '\\u7530\\u4e2d\\u592a\\u90ce'], ['田中次郎']],
  ['Eve 😀', ['Eve \\ud83d\\ude00', 'Eve 😀!'], ['Steve 😀']],
];

test('a text is found as whole words, in each spelling', async t => {
  const shop = await openNotes(t);
  for (const [, found, spared] of SPELLINGS) for (const words of [...found, ...spared]) await record(shop, words);
  for (const [text, found] of SPELLINGS) {
    await shop.sql('create table if not exists seen (seq bigint); insert into seen select event_seq from rowbell.erased_events');
    shop.eraseText(text, '--scope', 'acme');
    const erased = await shop.column(`select e.subject from rowbell.events e join rowbell.erased_events x on x.event_seq = e.seq
                                       where e.seq not in (table seen) order by e.seq`);
    assert.deepEqual(erased.map(subject => Buffer.from(subject, 'hex').toString()), found);
  }
  assert.deepEqual(await shop.column(`select 'Ingrid' ~ rowbell.words_pattern('Ingrid' collate "tr-x-icu")`), [true]);
});

test('it needs a scope and a long text, counts by type and tenant, and leaves the other tenants alone', async t => {
  const shop = await openNotes(t), folder = mkdtempSync(`${tmpdir()}/rowbell-texts-`), input = ['--yes', '--text-file', '-'];
  t.after(() => rmSync(folder, { recursive: true }));
  for (const scope of ['acme', 'acme', 'next', null]) await record(shop, 'MARK-ann', scope);
  await record(shop, 'MARK-phone');
  await shop.sql(`select rowbell.record_at(now() + '1 day', 'note.made', 'a', '{"to": "MARK-ann"}', 'acme'),
                         rowbell.record_at(now() + '1 day', 'mail.sent', 'a', '{}', 'acme')`);
  refused(shop, input, 2, /needs either --scope or --all-scopes/, 'MARK-ann');
  refused(shop, [...input, '--scope', 'acme', '--all-scopes'], 2, /needs either/, 'MARK-ann');
  refused(shop, ['--yes', '--all-scopes'], 2, /--all-scopes needs --text-file/);
  refused(shop, [...input, '--all-scopes'], 1, /^rowbell: the text in line 3 must have 5 to 200 bytes/, 'MARK-ann\n\n Ann  \n');
  refused(shop, [...input, '--all-scopes'], 1, /give 1 to 20 texts/, ' \n');
  refused(shop, [...input, '--all-scopes'], 2, /more than 8192 bytes/, 'x'.repeat(60000));
  refused(shop, [...input, '--all-scopes'], 2, /^rowbell: --text-file: save it as UTF-8\n$/, Buffer.from('Jörg Müller', 'latin1'));
  refused(shop, [...input, '--scope', 'acme', '--dry-run'], 0, /^rowbell: no stored event has text 2 or 4 of the 4 and the scope 'acme'. [^\n]*\n$/,
    'MARK-ann\n"MARK-ann";\n\nMARK-phone\nMARK-fone');
  refused(shop, [...input, '--all-scopes'], 0, /no stored event has this text/, 'MARK-an');
  refused(shop, ['--text-file', '-', '--all-scopes'], 2, /add --yes/, 'MARK-ann\n');
  assert.deepEqual(shop.eraseText('MARK-ann', '--all-scopes', '--dry-run').groups.map(Object.values),
    [['note.made', 'acme', 2], ['note.made', 'next', 1], ['note.made', null, 1]]);

  writeFileSync(`${folder}/texts.txt`, Buffer.from('\ufeffMARK-ann \r\n\r\nMARK-phone\r\n', 'utf16le'));
  const result = shop.erase('--scope', 'acme', '--text-file', `${folder}/texts.txt`);
  assert.deepEqual([result.events, namesOf(result)], [3, { unscoped: ['note.made'], documents: ['search'], timers: ['note.made'] }]);
  assert.deepEqual(await shop.column(`select scope from rowbell.events where data ? 'words' order by seq`), ['next', null]);
  assert.equal(shop.eraseText('MARK-ann', '--all-scopes').events, 2);
});

test('an event whose key is the text loses its values', async t => {
  const shop = await openShop(t);
  await shop.sql(`create table readers (email text primary key, name text); select rowbell.publish_table('readers', '{"include": ["name"]}');
    insert into readers values ('ann@x.de', 'MARK-ann'), ('joann@x.de', 'MARK-joann')`);
  shop.eraseText('ann@x.de', '--all-scopes');
  assert.deepEqual(shop.dumped(''), { event_values: ['MARK-joann'] });
});

test('no log and no output has the text', async t => {
  const shop = await openNotes(t), admin = statement => psql(shop.superuserUrl, statement);
  await shop.sql(`select rowbell.record('mail.sent', 'a', jsonb_build_object('to', 'hid' || 'den@x.de'), 'acme')`);
  for (const setting of ["log_statement = 'all'", 'log_min_duration_statement = 0', 'log_parameter_max_length_on_error = -1', "log_error_verbosity = 'verbose'",
    "session_preload_libraries = 'auto_explain'", 'auto_explain.log_min_duration = 0', 'auto_explain.log_nested_statements = on']) {
    admin(`alter database ${shop.env.PGDATABASE} set ${setting}`);
  }
  const printed = ['', '--force'].map(force => shop.sh(`echo hidden@x.de | rowbell event erase --scope acme --text-file - --yes ${force} 2>&1 || true`));
  admin(`alter database ${shop.env.PGDATABASE} reset all`);
  assert.match(printed.join(''), /1 job has yet to deliver an event with this text: mailer.*1 event erased/s);
  const log = admin(`select string_agg(line, chr(10)) from string_to_table(pg_read_file('server.log'), chr(10)) as line
                      where line ~* 'erasure_hold|hidden@|hidden%40|[(][?]:h[)]'`);
  assert.match(log, /erasure_hold/);
  assert.doesNotMatch(printed + log, /hidden[@%]|\(\?:h\)/);
});

test('an answer loses the text although its event never had it, but not that of another tenant', async t => {
  const shop = await openShop(t);
  await shop.sql(`select rowbell.record('mail.sent', 'a', '{}', s) from unnest('{acme,next}'::text[]) as s`);
  shop.sh('rowbell-relay --once');
  await shop.sql(`select rowbell.worker_fail(token, 'MARK-ann is unknown to ' || scope) from rowbell.worker_fetch('mailer', 2)`);
  shop.eraseText('MARK-ann', '--scope', 'acme');
  assert.deepEqual(await shop.column('select error from rowbell.attempts_stored order by event_seq'), ['erased', 'MARK-ann is unknown to next']);
  shop.eraseText('MARK-ann', '--all-scopes');
  assert.deepEqual(shop.dumped(''), {});
});

test('a copy with the text is named if its row has it, and stops the erasure if its tracker is behind', async t => {
  const shop = await openShop(t);
  await shop.addWebhook('crm', 'order.tracked');
  const stop = shop.start();
  await shop.settled();
  await shop.sql(`insert into orders select n, 'acme', case n when 999 then 'MARK-ann' else 'other' end from generate_series(1, 1100) n`);
  await shop.settled();
  await stop();
  assert.deepEqual(namesOf(shop.eraseText('MARK-ann', '--scope', 'acme')).copies, ['order.tracked']);
  assert.equal(namesOf(shop.eraseText('MARK-ann', '--scope', 'next')).copies, undefined);
  await shop.sql(`update orders set email = 'forgotten' where id = 999`);
  refused(shop, ['--yes', '--all-scopes', '--text-file', '-'], 1, /tracked.orders has yet to read changes/, 'MARK-ann');
  assert.deepEqual(shop.eraseText('MARK-ann', '--all-scopes', '--force').stale, ['crm']);
  shop.requests.length = 0;
  shop.start();
  await shop.settled();
  assert.deepEqual([shop.dumped('ann'), shop.requests.map(({ body }) => JSON.parse(body).data.object)], [{}, [{ email: 'forgotten' }]]);
  assert.deepEqual(await shop.column('select count(object)::int from rowbell.tracked_copies'), [1100]);
});
