// Refused flags, variables, URLs and files. These rows share a database, and leave its webhook, tables and types.
import { call, NOWHERE, swap } from './refused_statements.mjs';
import { drops, imported, LINE, needs, SECRET, TITLES, withFile, yaml } from './refused_commands.mjs';
import { as, asSuperuser, printed } from './site.mjs';

/** @typedef {import('./site.mjs').Step} Step */

/** Runs a line that does not begin with a program of ours. @type {(line: string) => string} */
export const shell = line => `rowbell --version; ${line}`;
/** @type {(bad: string, ...good: string[]) => object} */
const lines = (bad, ...good) => swap(shell, bad, ...good);
/** The end of the database's URL. @type {(bad: string, ...good: string[]) => object} */
const parameters = (bad, ...good) => swap(query => `rowbell table list --database-url "$DATABASE_URL?${query}"`, bad, ...good);
/** @type {(bad: string, ...good: string[]) => object} */
const databases = (bad, ...good) => swap(text => `rowbell migrate --dry-run --databases <(cat <<'END'\n${text}\nEND\n)`, bad, ...good);
/** @type {(bad: string, good: string) => object} */
const example = (bad, good) => swap(text => `rowbell type declare typed.in --example "$(cat <<'END'\n${text}\nEND\n)"`, bad, good);
/** @type {(bad: string, good: string) => object} */
const file = (bad, good) => swap(text => withFile(text, 'rowbell plan || [ $? = 5 ]'), bad, good);
/** @type {(bad: string, good: string) => object} */
const csv = (bad, good) => swap(imported, bad, good);
/** @type {(bad: string, good: string) => object} */
const proxy = (bad, good) => swap(variables => shell(`${variables} rowbell subscription test hook`), bad, good);
export const KEY = `ROWBELL_SECRET_KEY=${'a'.repeat(42)}A=`;
const HOOK = `subscriptions:\n  w:\n    kind: webhook\n    url: ${NOWHERE}\n    types: [order.paid]\n    scope: a\n    `;
const jsonLine = (/** @type {object} */ keys) => JSON.stringify({ customer: 'a', url: NOWHERE, secret: SECRET, ...keys });

/** @type {[string, import('./refusals.test.mjs').Row][]} */
export const INPUT = [
  // flags
  ['--drop-jobs is an option of --prune', { cause: [withFile('name: shop', 'rowbell --version')], ...swap(flags => `rowbell apply ${flags}`, '--drop-jobs', '--drop-jobs --prune', '') }],
  ['--no-roles is an option of --migrate', drops('rowbell apply', '--no-roles')],
  ['--allow-newer is an option of --migrate', needs('rowbell apply --allow-newer', '--migrate')],
  ['leave out one of the two flags', swap(flags => `rowbell release ${flags}`, '--schema-only --file rowbell.yaml', '--schema-only', '--file rowbell.yaml')],
  ['to make: run rowbell apply', { refused: withFile('name: shop\ntypes: {planned.one: {}}', 'rowbell plan'), then: [printed(/run (rowbell apply.*)/)] }],
  ['name a tenant', swap(scope => `rowbell event list --scope '${scope}'`, '', 'a')],
  ['give its number or UUID', {
    cause: [call(`record('order.paid', 'orders/1', scope => 'a')`)],
    ...swap(id => `rowbell event show ${id}`, 'orders/1', `$(rowbell event list --json | sed -nE 's/.*"seq": ?([0-9]+).*/\\1/p' | head -1)`) }],
  ['leave out --databases and --timeout', drops('rowbell migrate --print >/dev/null', '--databases /dev/null')],
  ['run it under watch(1)', drops('rowbell status --databases <(echo "one=$DATABASE_URL")', '--watch')],
  ['run the command for each', {
    cause: [call(`add_worker('filled', '{orders.*,lines.*}', all_scopes => true)`)], refused: 'rowbell backfill start filled --table orders --table lines',
    instead: ['rowbell backfill start filled --table orders --no-wait', 'rowbell backfill start filled --table lines --no-wait'] }],
  ['set it in a command of its own', swap(flags => `rowbell subscription set --subscription hook ${flags}`, '--max-length 9 --connect-timeout 5s', '--connect-timeout 5s')],
  ...[['Name another with --soft-delete', 'rowbell publish memos --soft-delete removed'], ['or do without', printed(/(rowbell table set .*)/)]].map(([words, remedy]) => [words, {
    cause: ['drop table if exists memos; create table memos (id int primary key, gone boolean)', 'rowbell publish memos --soft-delete gone',
      'drop table memos; create table memos (id int primary key, removed boolean); insert into memos values (1)'],
    refused: 'rowbell publish memos', then: [remedy] }]),
  ['give its new authorization or password with --secret-file', {
    cause: [call(`add_broker('bus', 'nats://127.0.0.1:1', '{order.paid}', 'a', '{"user": "a", "password": "b"}')`)],
    ...needs('rowbell subscription rotate-secret bus', '--secret-file <(echo c)') }],
  ['give --owner, or its id', {
    cause: [asSuperuser('create role early in role rowbell_app'), as('early', call(`declare_type('early.due')`)),
      as('early', call(`record_at(now() + '1 day', 'early.due', 'a', key => 'twice')`)), call(`record_at(now() + '1 day', 'order.paid', 'a', key => 'twice')`),
      site => void site.stops.push(() => site.superuser('drop owned by early; drop role early'))],
    ...needs('rowbell timer show twice', '--owner early') }],
  ['use --limit or --since', { warned: 'rowbell timer list --limit 1', instead: ['rowbell timer list --limit 9'] }],
  ['write m for minutes', swap(time => `rowbell history --range ${time}`, '90M', '90m', '3d')],
  ['name the tables whose changes you want', { warned: 'rowbell init --file - </dev/null', instead: ['rowbell init stars --file -'] }],

  // the database's URL
  ['set DATABASE_URL or give --database-url', lines('env -u DATABASE_URL rowbell table list', 'u=$DATABASE_URL; env -u DATABASE_URL rowbell table list --database-url "$u"')],
  ['give --database-url or set DATABASE_URL', lines('env -u DATABASE_URL rowbell-relay --once', 'u=$DATABASE_URL; env -u DATABASE_URL rowbell-relay --once --database-url "$u"')],
  ['write connect_timeout=5', parameters('connect_timeout=five', 'connect_timeout=5')],
  ['remove the parameter replication', parameters('replication=database', '')],
  ['give one address for each host', parameters('host=localhost,localhost&hostaddr=127.0.0.1', 'host=localhost,localhost&hostaddr=127.0.0.1,127.0.0.1')],
  ['give one port, or one for each host', parameters('host=127.0.0.1,127.0.0.1,127.0.0.1&port=1,$PGPORT', 'host=127.0.0.1,127.0.0.1&port=$PGPORT', 'host=127.0.0.1,127.0.0.1&port=1,$PGPORT')],
  ['write options=-csearch_path%3DNAME', parameters('schema=shop', 'options=-csearch_path%3Dshop')],
  ['any other value can be removed', parameters('sslaccept=accept_invalid_certs', '')],
  ['from the URL that Rowbell gets', parameters('colour=red', '')],
  ['remove it, or say disable', parameters('sslmode=sometimes', '', 'sslmode=disable')],
  ['write sslrootcert in place of sslcert', parameters('sslcert=/dev/null', 'sslrootcert=/dev/null&sslmode=disable')],

  // lists of databases, and variables
  ['a variable needs braces', databases('one=$DATABASE_URL', 'one=${DATABASE_URL}')],
  ['give each database its own', databases('one=${DATABASE_URL}\none=${DATABASE_URL}', 'one=${DATABASE_URL}')],
  ['write a line NAME=URL for each', databases('# none', 'one=${DATABASE_URL}')],
  ['--databases and --database-url exclude each other', drops('rowbell migrate --dry-run --databases <(echo "one=$DATABASE_URL")', '--database-url "$DATABASE_URL"')],
  ['put the whole value in one pair of quotes', databases('one="${DATABASE_URL}"?sslmode=disable', 'one="${DATABASE_URL}?sslmode=disable"')],
  ['use straight ones', databases('one=“${DATABASE_URL}”', 'one="${DATABASE_URL}"')],
  ['write http://host:port', proxy('ROWBELL_PROXY=socks5://127.0.0.1:1', 'ROWBELL_PROXY=http://127.0.0.1:1 ROWBELL_PROXY_BYPASS=127.0.0.1')],
  ['leave out schemes and ports', proxy('ROWBELL_PROXY=http://127.0.0.1:1 ROWBELL_PROXY_BYPASS=127.0.0.1:80', 'ROWBELL_PROXY=http://127.0.0.1:1 ROWBELL_PROXY_BYPASS=127.0.0.1')],
  ['for a proxy, give --proxy or set ROWBELL_PROXY', {
    warned: shell('HTTPS_PROXY=http://127.0.0.1:1 rowbell subscription test hook'),
    instead: [shell('HTTPS_PROXY=http://127.0.0.1:1 ROWBELL_PROXY=http://127.0.0.1:1 ROWBELL_PROXY_BYPASS=127.0.0.1 rowbell subscription test hook')] }],

  // JSON
  ['a wrong kind of quote', example(`{'a': 1}`, '{"a": 1}')],
  ['write true, false or null', example('{"a": True}', '{"a": true}')],
  ['a comma after the last element', example('{"a": 1,}', '{"a": 1}')],
  ['write a backslash as \\\\', example('{"a": "C:\\data"}', '{"a": "C:\\\\data"}')],
  ['write a tab as \\t', example('{"a": "\t"}', '{"a": "\\t"}')],
  ['write a line break as \\n', example('{"a": "\n"}', '{"a": "\\n"}')],

  // rowbell.yaml
  ['write track: {where: ...}', swap(keys => withFile(`types:\n  a.b: {from: orders, columns: [total], ${keys}}`, 'rowbell plan || [ $? = 5 ]'),
    'where: new.total > 1', 'track: {where: new.total > 1}')],
  ['write ${NAME} for a variable', file(`${HOOK}secret: ${SECRET}`, `${HOOK}secret: \${SECRET:-${SECRET}}`)],
  ['write \\ as \\\\', file('types: {a.b: {description: "C:\\data"}}', 'types: {a.b: {description: "C:\\\\data"}}')],
  ['curly quotes are not quotes in YAML', file('types:\n  a.b:\n    description: ‘x’', `types:\n  a.b:\n    description: 'x'`)],
  ['put one that starts with * [ or { in quotes', file('tables:\n  [stars]: {}', 'tables:\n  "stars": {}')],
  ['put a value that starts with ! in quotes', file('types:\n  a.b:\n    description: !new', 'types:\n  a.b:\n    description: "!new"')],
  ['write $${', file('types:\n  a.b:\n    description: costs ${', 'types:\n  a.b:\n    description: costs $${')],
  ['the line has a tab', yaml('types:\n\t- order.paid', 'types:\n    - order.paid')],

  // imports
  ['put each whsk_ key into the file instead', swap(flags => imported(`${TITLES}\n${LINE}`, flags), '--ed25519', '')],
  ['give --signature body or timestamp', swap(flags => imported(`${TITLES}\na,${NOWHERE},not-base64-but-long-enough!`, flags), '', '--signature body', '--signature timestamp')],
  ['write them into the line, or * if it gets all', swap(text => imported(text).replace(`--type 'order.*'`, ''), `${TITLES}\n${LINE}`, `${TITLES},types\n${LINE},order.paid`, `${TITLES},types\n${LINE},*`)],
  ['If the value is right, write it in the file as', csv(`${TITLES}\n${LINE.replace('a,', '42.0,')}`, `${TITLES}\n${LINE.replace('a,', '"=""42.0""",')}`)],
  ['put quotes around the whole cell', csv(`${TITLES}\n${LINE.replace('a,', '"a"b,')}`, `${TITLES}\n${LINE.replace('a,', '"""a""b",')}`)],
  ['name the types, write * for all', csv(jsonLine({ types: [] }), jsonLine({ types: ['*'] }))],
  ['give a text', csv(jsonLine({ customer: 1.5 }), jsonLine({ customer: '1.5' }))],
  ['write a # in a login as %23', csv(`${TITLES}\n${LINE.replace('//', '//u:a#b@')}`, `${TITLES}\n${LINE.replace('//', '//u:a%23b@')}`)],

  // keys. The last rows leave sealed secrets behind.
  ['give the new key, then the old ones', lines('rowbell secrets rekey', `${KEY} rowbell secrets rekey`)],
  ['set it to the key of this database, or give --unsealed', lines('rowbell subscription rotate-secret hook', `${KEY} rowbell subscription rotate-secret hook`)],
  ['which ROWBELL_SECRET_KEY lacks: set it to the key of this database',
    swap(key => shell(`${key} rowbell subscription rotate-secret hook`), KEY.replace('aa', 'bb'), KEY)],
  ['give the secret itself', swap(secret => shell(`${KEY} rowbell subscription rotate-secret hook --secret-file <(echo ${secret})`),
    `sealed:2:${'0'.repeat(16)}:YQ==`, SECRET)],
];
