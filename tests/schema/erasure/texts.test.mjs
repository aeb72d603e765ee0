// Which events a text selects, and where the text itself must not appear.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { psql, world } from '../../support/world.mjs';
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
    'so...ann@x.de', '-ann@x.de', "b'ann@x.de'", 'to%3Dann%2540x.de', 'ann&#64;x.de', '&lt;ann&#x40;x.de&gt;', 'ａｎｎ＠ｘ．ｄｅ', '%ff%c0%80%00 \\ud83d &#0; ann@x.de',
    'إلى ann@x.de، شكرا', 'ann@x.de؟', 'ann@x.de।', 'ann@x.de۔', 'ann@x.de։', 'ל־ann@x.de', '2×ann@x.de', 'ที่ann@x.deครับ', '❤️ann@x.de', 'ann@x.de님'],
  ['joann@x.de', 'jöann@x.de', 'j\\u00f6ann@x.de', 'jo.ann@x.de', 'jo+ann@x.de', 'jo_ann@x.de', 'ann@x.de.org', 'ann@x.dev', 'ann@xade', 'ann@x.de\\u00e4',
    'jo%2Bann%40x.de', 'jo%2Eann%40x.de', 'jo%252Bann%2540x.de', 'jo\\u002Bann@x.de', 'ann%40x.de%2Eorg', 'j%C3%B6ann@x.de', 'jo\u0308ann@x.de',
    "o'ann@x.de", 'o’ann@x.de', 'o&#39;ann@x.de', 'юann@x.de', 'ꙗann@x.de']],
  ['Jörg "J" O\'Neil', ['Jörg "J" O\'Neil\'s order', '{"name": "J\\u00f6rg \\"J\\" O\\u0027Neil"}', 'JO\u0308RG &quot;J&quot; O’NEIL'],
    ['Jörg "J" O\'Neill', 'Jorg "J" O\'Neil']],
  ['Ann  D’Arcy', ['Ann D\'Arcy', 'Ann\u00a0D’Arcy', 'Ann \r\n\tD\'Arcy', '?q=Ann+D%27Arcy', 'Ann\\u00a0D\\u2019Arcy', 'cut: "a\\nAnn\\nD\'Arcy'],
    ['AnnD\'Arcy', 'Ann-D\'Arcy']],
  ['Ali Yılmaz', ['ALİ YILMAZ', 'ALI\u0307 YILMAZ', 'ALİ YILMAZ'.toLowerCase()], ['Vali Yılmaz']],
  ['ΝΙΚΟΣ Иванов', ['νικος ИВАНОВ'], ['νικος Иванова']],
  ['Eva Strauß', ['EVA STRAUSS', 'EVA STRAUẞ'], ['Eva Straus']],
  ['Rene\u0301e Nguyễn', ['RENÉE NGUYỄN', 'Renée Nguyễn.pdf'.normalize('NFD'), 'Renée Nguyê\u0303n'], ['Renee Nguyễn']],
  ['Paul Andre', ['Paul Andre'], ['Paul André', 'Paul Andre\u0301']],
  ['राम शर्मा', ['श्री राम शर्मा।'], ['श्रीराम शर्मा', 'राम शर्मान']],
  ['+49 (30) 12', ['call+49 (30) 12'], ['+49 (30) 123', '49 30 12']],
  ['a\\b/c.*[d', ['a\\b/c.*[d', JSON.stringify('a\\b/c.*[d').replace('/', '\\/')], ['a\\b/cc[d']],
  ['nancy@x.de', ['C:\\nancy@x.de'], []],
  ['田中太郎', ['こんにちは田中太郎様', '\\u7530\\u4e2d\\u592a\\u90ce'], ['田中次郎']],
  ['김민수', ['김민수님', '김민수'.normalize('NFD')], ['김민숙']],
  ['Marie Dupont', ['- Marie Dupont -', "b'Marie Dupont'", 'Marie Du\u00adpont'], ['Anne-Marie Dupont', 'Marie Dupont-Roux', "D'Marie Dupont"]],
  ['علی رضا', ['علی رضا'], ['علی رضا\u200cزاده']],
  ["Sean O'Brien", ['Sean O&rsquo;Brien', "Sean O''Brien", "Sean O\\'Brien", 'Sean OʼBrien'], ['Sean OBrien']],
  ['Γιώργος Παππάς', ['ΓΙΩΡΓΟΣ ΠΑΠΠΑΣ', 'ΓΙΏΡΓΟΣ ΠΑΠΠΆΣ'], []],
  ['王伟', ['王伟', '客户：王伟。', '王 伟'], ['王伟东']],
  ['นก', ['คุณ นก'], ['แผนกขาย']],
  ['山田 花子', ['山田花子様', '山田\u3000花子'], ['山田 明子']],
  ['10115', ['10115 Berlin', '1,10115,2', 'in 10115.'], ['10115.5', '03:04:05.10115+00']],
  ['\u202a+44 7700 900123\u202c', ['+447700900123', 'tel:+44-7700-900123', '+44 (7700) 900 123'], ['+44 7700 9001234', '1447700900123']],
  ['07700900456', ["like '%07700900456%'"], []],
  ['mobile', ['by mobile'], ['HTTP 400: {"mobile": 1}']],
  ['Eve 😀', ['Eve \\ud83d\\ude00', 'Eve 😀!', 'Eve%20%F0%9F%98%80'], ['Steve 😀']],
];

for (const locale of ['C', 'C.UTF-8']) {
  test(`a text is found as whole words, in each spelling, in the locale ${locale}`, async t => {
    const { url, superuserUrl, env } = await world(t, 'select', [], { migrated: false, roles: false }), name = `${env.PGDATABASE}_locale`;
    psql(superuserUrl, `create database ${name} owner you template template0 encoding 'UTF8' locale '${locale}'`);
    const ours = `${url}_locale`, run = (input, ...words) => execFileSync('rowbell', words, { env: { ...env, DATABASE_URL: ours }, input });
    run('', 'migrate', '--no-roles');
    if (locale === 'C') env.PGCLIENTENCODING = 'LATIN1';   // the file is UTF-8 all the same
    const all = SPELLINGS.flatMap(([, found, spared]) => [...found, ...spared]), erased = [];
    psql(ours, `select rowbell.declare_type('note.made'); select rowbell.record('note.made', (nth - 1)::text, jsonb_build_object('words', words))
      from jsonb_array_elements(convert_from('\\x${hex(JSON.stringify(all))}', 'UTF8')::jsonb) with ordinality as w (words, nth)`);
    for (const [text, found] of SPELLINGS) {
      run(text, 'event', 'erase', '--yes', '--all-scopes', '--text-file', '-');
      const subjects = JSON.parse(psql(ours, `select to_json(array(select subject::int from rowbell.events where data = '{}' order by 1))`));
      assert.deepEqual(subjects.slice(erased.length).map(nth => all[nth]), found);
      erased.push(...found);
    }
    if (psql(ours, `select to_regcollation('"tr-x-icu"')`)) {   // a server may be built without ICU
      assert.equal(psql(ours, `select rowbell.text_folded('INGRID' collate "tr-x-icu")`), 'ingrid');
    }
  });
}

// Records each of these as the data of an event, and returns those that the lines erase.
async function erasedOf(shop, lines, all) {
  const [first] = await shop.column('select coalesce(max(seq), 0) + 1 from rowbell.events');
  for (const data of all) await shop.sql(`select rowbell.record('note.made', 'a', $j$${JSON.stringify(data)}$j$, '${first}')`);
  const result = shop.eraseText(lines, '--scope', first);
  const flags = await shop.column(`select data = '{}' from rowbell.events where scope = '${first}' order by seq`);
  return { result, erased: all.filter((_, nth) => flags[nth]) };
}

test('the name of a member selects nothing, and the report names the type that has a text there', async t => {
  const shop = await openNotes(t), hers = [{ to: 'ann@x.de' }, { to: ['ann@x.de'], by: { 'ann@x.de': 1 } }, { body: '{"a": {"b": "ann@x.de"}}' }, { n: 4930123 }];
  const { result, erased } = await erasedOf(shop, 'ann@x.de\n4930123\nstreet', [...hers, { n: 49301234 }]);
  assert.deepEqual([erased, result.texts, namesOf(result).fields], [hers, [3, 1, 0], undefined]);
  for (const data of [{ street: 'Elm Row' }, { body: '{"street": "Elm Row"}' }, { by: { 'ann@x.de': 1 } }, { body: '{"ann@x.de": 1}' },
    { file: 'invoice-Ann Lee.pdf' }, { note: '客户王伟已付款' }]) {
    const near = await erasedOf(shop, 'ann@x.de\nstreet\nAnn Lee\n王伟', [data]);
    assert.deepEqual([near.erased, namesOf(near.result).fields], [[], ['note.made']]);
  }
});

test('a file that begins with the name of a column or a field is refused', async t => {
  const shop = await openNotes(t), flags = ['--yes', '--all-scopes', '--text-file', '-'];
  await shop.sql(`create table unpublished (first_name text);
    select rowbell.record('note.made', 'a', '{"to": {"homePhone": "MARK-bob"}, "body": "{\\"mobile\\": 1}", "by": "email, first name or home phone"}');
    select rowbell.record('note.made', 'b', '{"to": "MARK-ann"}') from generate_series(1, 2100)`);
  for (const title of ['email', '\nE-Mail', '"Email"', 'First Name', 'home_phone', 'id', 'mobile', 'Full Name']) {
    refused(shop, flags, 1, /^rowbell: the first line is the name of a column or a field/, `${title}\nMARK-ann\n`);
  }
  assert.deepEqual(shop.eraseText('MARK-ann\nMARK-bob', '--all-scopes', '--dry-run').texts, [2100, 1]);
});

test('a name is found in the values of one object, and of one side of a row', async t => {
  const shop = await openNotes(t);
  const hers = [{ first: 'MARY ANN', last: 'van Dyke ', id: 7 }, { all: [{ a: 'Dyke', b: 'van', c: 'Ann', d: 'Mary' }] }, { nick: 'Mary Ann', first: 'Mary', last: 'Ann van Dyke' },
    { body: '{"first": "Mary Ann", "last": "van Dyke"}' }];
  const others = [{ first: 'Mary Ann', boss: { last: 'van Dyke' } }, { all: ['Mary Ann', 'van Dyke'] }, { first: 'Mary Ann', last: 'van Dyke Parks' },
    { first: 'Ali', last: 'Khan' }, { id: 12, amount: 345 }];
  assert.deepEqual((await erasedOf(shop, 'Mary Ann van Dyke\nAli Ali\n12 345', [...hers, ...others])).erased, hers);
  const parted = [{ sei: '山田', mei: '太郎' }, { number: 77, street: 'Larkspur Row' }];
  assert.deepEqual((await erasedOf(shop, '山田太郎\n77 Larkspur Row', [...parted, { sei: '山田', mei: '次郎' }])).erased, parted);

  await shop.sql(`create table people (id int primary key, first text, last text, note text);
    select rowbell.publish_table('people', '{"include": ["first", "last", "note"], "net": false}');
    insert into people values (1, repeat('Ada', 40), 'Quill', 'MARK-hers'), (2, repeat('Ada', 40), 'Smith', 'MARK-others')`);
  await shop.sql(`update people set last = 'Married' where id = 1; update people set first = 'Bob', last = 'Quill' where id = 2`);
  assert.equal(shop.eraseText(`Quill, ${'Ada'.repeat(40)}`, '--all-scopes').events, 2);
  assert.deepEqual(new Set(shop.dumped('').event_values), new Set(['MARK-others']));
});

test('a short text selects only together with another, and the preview counts for each', async t => {
  const shop = await openNotes(t), hers = [{ a: 'Dear Анна', b: { c: 'Ms Li' } }, { a: 'Li <li@x.de>' }, { a: '王伟' }];
  const others = [{ a: 'Li' }, { a: 'Анна', b: 'АННА' }, { a: 'Анна Lim' }];
  const { result, erased } = await erasedOf(shop, 'Анна\nанна\n\nLi\nli@x.de\n王伟', [...hers, ...others]);
  assert.deepEqual([erased, result.texts], [hers, [1, 1, 2, 1, 1]]);
  assert.match(shop.sh(`printf 'Lim\\nАнна' | rowbell event erase --all-scopes --text-file - --dry-run`),
    /^1 event to erase.*\n.*\nevents with text 1: 1\nevents with text 2: 1\n/);
});

test('only the same texts, in any spelling, complete an interrupted erasure', async t => {
  const shop = await openShop(t), notes = () => shop.column('select count(*)::int from rowbell.erasures');
  await shop.sql(`select rowbell.erasure_hold('{"lines": "ann@x.de", "letters": "a-z", "unspaced": "王", "marks": "\u0300", "fold_from": "", "fold_to": ""}');
    select rowbell.erase_confirm(rowbell.erasure_new('acme', null, false, has_text => true))`);
  shop.eraseText('bob@x.de', '--scope', 'acme');
  assert.deepEqual(await notes(), [1]);
  shop.eraseText('Ann@X.de', '--scope', 'acme');
  assert.deepEqual(await notes(), [0]);
});

test('a timer is reported for its key, its subject and its data', async t => {
  const shop = await openShop(t);
  await shop.sql(`select rowbell.declare_type(t) from unnest('{by.key,by.subject,by.data,by.name,by.none}'::text[]) as t;
    select rowbell.record_at(now() + '1 day', type, subject, data::jsonb, key => key) from (values
      ('by.key', 'a', '{}', 'remind:ann@x.de'), ('by.subject', 'users/ann%40x.de', '{}', null),
      ('by.data', 'a', '{"first": "Ann", "last": "Quill"}', null), ('by.name', 'a', '{"Ann Quill": 1}', null),
      ('by.none', 'a', '{}', 'joann@x.de')) as t (type, subject, data, key)`);
  for (const scopes of [['--all-scopes'], ['--scope', 'acme']]) {
    assert.deepEqual(namesOf(shop.eraseText('ann@x.de\nAnn Quill', ...scopes, '--dry-run')).timers, ['by.data', 'by.key', 'by.name', 'by.subject']);
  }
});

test('an object is searched with the members that were too large to send, and without the names of its sources', async t => {
  const shop = await openShop(t);
  await shop.sql(`update rowbell.installation set event_bytes = 1024; insert into orders values (1, 'acme', 'MARK-ann ' || repeat('x', 1500)), (2, 'acme', 'MARK-bob')`);
  shop.start();
  await shop.settled();
  const { groups, texts } = shop.eraseText('MARK-ann\nemail\npublic', '--all-scopes', '--dry-run');
  assert.deepEqual([groups.some(({ type }) => type === 'order.saved'), texts.slice(1)], [true, [0, 0]]);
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
  for (const line of ['-----', '——', '_____', 'x'.repeat(201)]) {
    refused(shop, [...input, '--all-scopes'], 1, /^rowbell: the text in line 3 must have a letter or a digit, and at most 200 bytes/, `MARK-ann\n\n${line}\n`);
  }
  for (const lines of [' Ann  \n', 'Анна\nАННА', '王', '(n/a)']) refused(shop, [...input, '--all-scopes'], 1, /too short to tell one person from another/, lines);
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
  await shop.sql(`select rowbell.record('mail.sent', 'a', jsonb_build_object('to', 'hid' || 'den@x.de', 'a', 'Hid' || 'den', 'b', 'Per%73on'), 'acme')`);
  for (const setting of ["log_statement = 'all'", 'log_min_duration_statement = 0', 'log_parameter_max_length_on_error = -1', "log_error_verbosity = 'verbose'",
    "session_preload_libraries = 'auto_explain'", 'auto_explain.log_min_duration = 0', 'auto_explain.log_nested_statements = on', 'auto_explain.log_verbose = on']) {
    admin(`alter database ${shop.env.PGDATABASE} set ${setting}`);
  }
  const printed = ['', '--force'].map(force => shop.sh(`printf 'Hidden Person\\nhidden@x.de' | rowbell event erase --scope acme --text-file - --yes ${force} 2>&1 || true`));
  admin(`alter database ${shop.env.PGDATABASE} reset all`);
  assert.match(printed.join(''), /1 job has yet to deliver an event with this text: mailer.*1 event erased/s);
  const log = admin(`select string_agg(line, chr(10)) from string_to_table(pg_read_file('server.log'), chr(10)) as line
                      where line ~* 'erasure_hold|hidden\\\\?[@%]|hidden.{1,30}person'`);
  assert.match(log, /erasure_hold/);
  assert.doesNotMatch(printed + log, /hidden\\?[@%]|hidden.{1,30}person/i);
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
