// Patterns of tables: what they leave out, and what doctor says of the tables that come later.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { HANG, project, summary } from './project.mjs';

const OPTIONS = { ...HANG, ...LONG };
const DJANGO = `create table posts (id int primary key); create table django_migrations (id int primary key);
                create table django_session (session_key text primary key)`;
const LEFT_OUT = /leaves out the tables of migrations and sessions: public.django_migrations, public.django_session\./g;
const NEW = 'new table is not published';
const published = p => p.sql('select string_agg(name, \' \' order by name collate "C") from rowbell.published');
const subjects = (p, problem) => p.sql(`select string_agg(subject, ' ' order by subject collate "C") from rowbell.doctor() where problem = '${problem}'`);
const said = (p, sql) => p.sh(`psql -qAt -v ON_ERROR_STOP=1 2>&1 <<'SQL'\n${sql}\nSQL`);

test('patterns: each way to publish leaves out migrations and sessions, and says so once', OPTIONS, async t => {
  const p = await project(t, DJANGO);
  p.write('tables: {public.*: }');
  const ways = [
    async () => (await p.exits(0, 'publish', '--schema', 'public')).error,
    async () => (await p.exits(0, 'apply')).error,
    () => said(p, 'select rowbell.publish_table(t) from rowbell.tables_matching(\'{*}\') t'),
    () => said(p, 'call rowbell.publish_tables(\'{public.*}\')'),
    () => said(p, 'select rowbell.apply(\'{"tables": {"*": {}}}\')'),
  ];
  assert.equal((await p.exits(5, 'plan')).error.match(LEFT_OUT).length, 1);
  for (const way of ways) {
    assert.equal((await way()).match(LEFT_OUT).length, 1, `${way}`);
    assert.equal(published(p), 'posts');
    p.sql('select rowbell.unpublish(\'posts\')');
  }
  assert.match((await p.exits(0, 'publish', 'django_*')).error, LEFT_OUT);
  assert.equal((await p.exits(0, 'publish', '*', '--exclude', 'django_session,django_migrations')).error, '');
});

test('patterns: the columns tell a framework\'s table from an application\'s of the same name', OPTIONS, async t => {
  const frameworks = [
    'migrations (id int, migration text, batch int)', 'migrations (id int, "timestamp" bigint, name text)',
    'session (sid text, sess json, expire timestamp)', '"Sessions" (sid text, expires date, data text, "userId" int)',
    'sessions (id text, user_id int, payload text, last_activity int)', '"Session" ("sessionToken" text, expires date)',
    '"__EFMigrationsHistory" ()', '"SequelizeMeta" ()', 'sequelize_meta ()', 'spring_session ()', 'goose_db_version ()'];
  const own = [
    'migrations (id int, "timestamp" bigint, name text, species text)', 'migrations (id int, name text)',
    'sessions (id int, title text, room text)', 'sessions (id int, user_id int, expires_at date, tutor_id int)',
    'talks (sid text, sess json)', 'schema_versions (id int, version int)'];
  const p = await project(t, [...frameworks.map((table, i) => `create schema f${i} create table ${table};`),
    ...own.map((table, i) => `create schema own${i} create table ${table};`)].join(''));
  assert.equal(p.sql('select string_agg(split_part(t::text, \'.\', 1), \' \') from rowbell.tables_matching(\'{*.*}\') t'),
    own.map((_, i) => `own${i}`).join(' '));
});

test('patterns: a framework\'s table is published by its name, and then stays so', OPTIONS, async t => {
  const p = await project(t, DJANGO);
  assert.match((await p.exits(0, 'publish', 'p*.django_migrations')).error, /django_migrations holds a framework's migrations/);
  const { error } = await p.apply('tables: {public.*: , django_session: }');
  assert.match(error, /django_session holds a framework's sessions: its key may be a login cookie/);
  assert.doesNotMatch(error, /leaves out|sessions stays published/);

  assert.match((await p.apply('tables: {public.*: }', '--prune')).error, /sessions stays published.*: public.django_session\./);
  assert.match((await p.exits(0, 'publish', '*')).out, /3 tables: 0 published, 0 changed, 3 unchanged/);
  p.sql('drop table django_session; create table django_session (session_key text primary key)');
  assert.deepEqual(summary(await p.plan('--prune')), ['change table public.django_session']);
  // A schema file of Rails has no table of migrations, so its statement would fail.
  assert.doesNotMatch(p.sql('select rowbell.structure()'), /django_migrations/);

  await p.apply('tables: {public.*: {exclude: [django_*]}}', '--prune');
  assert.equal(published(p), 'posts');
});

test('patterns: doctor names a new table until it is applied, excluded or unpublished', OPTIONS, async t => {
  const p = await project(t, DJANGO);
  await p.apply('tables: {"*": {exclude: [log_*]}}');
  assert.equal(subjects(p, NEW), '');
  p.sql(`create table a (); create table "B c" (); create table d (); create table log_1 (); create table knex_migrations ();
         create schema other create table e (); drop table posts; create table posts (id int primary key)`);
  assert.equal(subjects(p, NEW), 'public."B c" public.a public.d');
  assert.equal(subjects(p, 'not captured'), 'public.posts');
  assert.match((await p.exits(5, 'doctor')).out, /^\[critical\] new table is not published: .*matches \* in rowbell.yaml.*\n.*\n {4}rowbell apply\n\[/m);

  p.sql('select rowbell.unpublish(\'d\'); select rowbell.apply(\'{"tables": {"a": {}}}\')');
  assert.equal(subjects(p, NEW), 'public."B c"');
  p.write('tables: {"*": {exclude: [log_*, \'"B c"\']}}');
  await p.plan();
  assert.equal(subjects(p, NEW), 'public."B c"');
  await p.exits(0, 'apply');
  assert.equal(subjects(p, NEW), '');

  p.sql('create table f ()');
  assert.equal(subjects(p, NEW), 'public.f');
  await p.apply('tables: {posts: }');
  assert.equal(subjects(p, NEW), '');
  p.sql('select rowbell.apply(\'{"tables": {"public.g*": {}, "posts": {}}}\'); create table g ()');
  assert.equal(subjects(p, NEW), 'public.g');
  assert.throws(() => p.sql('select rowbell.apply_patterns_as(\'{"tables": {"*": {"exclude": ["a.b.c"]}}}\')'), /not a pattern/);
});

test('patterns: a new tenant is reported once, and without its sessions', OPTIONS, async t => {
  const tenant = name => `create schema ${name} create table notes (id int primary key) create table django_session (key text primary key);`;
  const p = await project(t, tenant('t1'));
  await p.apply('tables: {t1.django_session: {schema_scope: true}, t*.*: {schema_scope: true}}');
  p.sql(tenant('t2') + tenant('t3'));
  assert.equal(subjects(p, NEW), '');
  assert.match((await p.exits(5, 'doctor')).out, /^\[critical\] tenant is not published: t2.notes, t3.notes \(/m);
  assert.match((await p.exits(0, 'apply')).error, /sessions: t2.django_session \(and 1 in other schemas\)\./);
  assert.equal(subjects(p, 'tenant is not published'), '');
});

test('doctor: its text has one entry for equal findings, and --json a row for each', OPTIONS, async t => {
  const each = sql => [1, 2, 3, 4, 5].map(i => `${sql.replaceAll('#', i)};`).join('');
  const p = await project(t, each('create table a# (id int primary key)') + each('create table b# (id int primary key)'));
  await p.apply('tables: {public.*: }');
  p.sql(each('alter table a# rename to c#'));
  p.sql(each('alter table b# disable trigger "~rowbell_truncate"'));
  const rows = JSON.parse((await p.exits(5, 'doctor', '--json')).out);
  const { out, error } = await p.exits(5, 'doctor');
  const remedies = problem => rows.filter(row => row.problem === problem).map(row => `\n    ${row.remedy};`);
  assert.match(error, new RegExp(`doctor: ${rows.length} problems`));
  assert.deepEqual([remedies('not captured').length, remedies('captured as it was').length], [5, 5]);
  assert.match(out, /^\[critical\] not captured: public.b1, public.b2, public.b3, public.b4, public.b5 \(/m);
  assert.ok(out.includes(`)${remedies('not captured').join('')}\n`), out);
  assert.equal(out.match(/captured as it was/g).length, 1);
  assert.ok(out.includes(`${remedies('captured as it was').slice(0, 3).join('')}\n  ... [2 more in --json]\n`), out);
});

test('patterns: a misspelt exclusion publishes nothing', OPTIONS, async t => {
  const p = await project(t, 'create table posts (); create table audit_log (); create table "ApiKey" ()');
  for (const [typed, meant] of [['audit_logs', 'audit_log'], ['audti_log', 'audit_log'], ['pubic.audit_log', 'audit_log'], ['ApiKey', '"ApiKey"']]) {
    const asked = new RegExp(`exclusion ${typed} matches no table: did you mean (public.)?${meant}\\?`);
    assert.match((await p.exits(1, 'publish', '*', '--exclude', typed)).error, asked);
    assert.throws(() => p.sql(`select rowbell.publish_table(t) from rowbell.tables_matching('{*}', '{${typed}}') t`), asked);
    assert.throws(() => p.sql(`select rowbell.apply('{"tables": {"*": {"exclude": ["${typed}"]}}}')`), asked);
  }
  assert.equal(published(p), '');
  await p.apply('tables: {"*": {exclude: [audit_logs, posts_archive, \'"ApiKey"\']}, audit_log: }');
  assert.equal(published(p), 'audit_log posts');
  await p.apply('tables: {"*": {exclude: [audit_logs, \'"ApiKey"\']}}');   // a deploy goes on with what is published
});

test('patterns: an exclusion for another database is no typo', OPTIONS, async t => {
  const p = await project(t, `create schema t2; create table t2.orders (); create table blogs (); create table roles (); create table team ();
    create table events_2026 (); create table users (); create view usersv as select; create table posts ()`);
  await p.exits(0, 'publish', 'posts', 'public.p*', '--exclude', 'post');
  await p.apply('tables: {"*.*": {exclude: [t0.orders, demo.orders, logs, rules, temp, events_2025, usersv]}}');
  assert.equal(p.sql('select count(*) from rowbell.published'), '7');
});
