// Follows a guide, or a recipe of docs/setup/frameworks.md, in a small application. A block whose first line is a comment with a path is written to that
// file, and a shell block is run. Neither is changed.
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { bin, psql, root, server, until } from '../../support/world.mjs';

// Stored in the usual way again, because some drivers refuse a password that was hashed only once.
psql(`${server}/postgres`, `alter role you password '${new URL(server).password}'`);

const [opening, ...sections] = readFileSync(`${root}docs/setup/frameworks.md`, 'utf8').split(/^## /m);
const blocksOf = text => [...text.matchAll(/^```(\w+)\n(.*?)^```/gms)].map(([, language, code]) =>
  ({ code, name: /^(?:#|\/\/|--|<%#) (\S+)(?: %>)?\n/.exec(code)?.[1] ?? language }));

export const titles = sections.filter(section => section.includes('**Set up.**')).map(section => section.split('\n')[0]);

export const recipe = (t, title, files) =>
  guide(t, sections[titles.indexOf(title)], { ...files, ...Object.fromEntries(blocksOf(opening).map(({ name, code }) => [name, code])) });

// files: the application before it uses Rowbell.
export function guide(t, page, files) {
  const blocks = blocksOf(page), stops = [];
  const home = mkdtempSync(join(tmpdir(), 'rowbell-recipe-')), directory = join(home, 'app');
  t.after(async () => {
    await Promise.all(stops.map(stop => stop()));
    rmSync(home, { recursive: true });
  });
  // The Python of the tests and Debian's Ruby have the frameworks, whatever else is on the PATH.
  mkdirSync(`${home}/bin`);
  symlinkSync(process.execPath, `${home}/bin/node`);
  symlinkSync('/usr/bin/ruby', `${home}/bin/ruby`);
  const { hostname, port, username, password } = new URL(server);
  const env = { ...process.env, HOME: home, PGHOST: hostname, PGPORT: port, PGUSER: username, PGPASSWORD: password, npm_config_offline: 'true',
    npm_config_update_notifier: 'false', PYTHONPATH: `${root}python`, PYTHONDONTWRITEBYTECODE: '1',
    PATH: `${home}/bin:${dirname(process.env.ROWBELL_TEST_PYTHON)}:${bin}/cli:${bin}/relay:${process.env.ROWBELL_TEST_PG_BIN}:${process.env.PATH}` };
  delete env.NODE_TEST_CONTEXT; // with it, `node --test` runs no files

  const app = {
    directory,
    env,
    write(name, text) {
      mkdirSync(dirname(join(directory, name)), { recursive: true });
      writeFileSync(join(directory, name), text, { mode: text.startsWith('#!') ? 0o755 : 0o644 });
    },
    read: name => readFileSync(join(directory, name), 'utf8'),
    remove: name => rmSync(join(directory, name)),
    // Replaces a part of a file, and returns a function that undoes it.
    edit(name, part, replacement) {
      const before = app.read(name), after = before.replace(part, replacement);
      assert.notEqual(after, before, `${name} has ${part}`);
      app.write(name, after);
      return () => app.write(name, before);
    },
    attempt(script) {
      const { status, stdout, stderr } = spawnSync('bash', ['-ec', script], { cwd: directory, env, encoding: 'utf8', timeout: 240_000, maxBuffer: 1 << 26 });
      return { status, output: stdout + stderr };
    },
    sh(script) {
      const { status, output } = app.attempt(script);
      assert.equal(status, 0, `${script}\n${output.slice(0, 3000)}\n${output.slice(3000).slice(-3000)}`);
      return output;
    },
    // Runs a script whose last line is a server, at most until the test ends.
    start(script) {
      const child = spawn('bash', ['-ec', `exec 2>&1\n${script.trim().replace(/.*$/, 'exec $&')}`], { cwd: directory, env });
      const ended = once(child, 'exit'), stop = () => child.kill() && ended;
      let output = '';
      child.stdout.on('data', bytes => { output += bytes; });
      stops.push(stop);
      const prints = async pattern => {
        await until(`${script} prints ${pattern}`, () => pattern.test(output) || child.stdout.readableEnded);
        return pattern.exec(output) ?? assert.fail(`${script}\n${output}`);
      };
      return { prints, stop };
    },
    // The next block of the page, which must be this file, or else in this language.
    take(name) {
      const block = blocks.shift();
      assert.equal(block?.name, name);
      return block.code;
    },
    // Follows the next blocks, and returns what the last one printed.
    follow: (...names) => names.map(name => name === 'sh' ? app.sh(app.take(name)) : app.write(name, app.take(name))).at(-1),
    finish: () => assert.deepEqual(blocks, [], 'every block of the recipe was followed'),
    // Creates a database, which later commands use.
    database(name) {
      psql(`${server}/postgres`, `create database ${name}`);
      Object.assign(env, { PGDATABASE: name, DATABASE_URL: `${server.replace('postgres:', 'postgresql:')}/${name}` });
    },
    sql: statement => psql(env.DATABASE_URL, statement),
    // The current database must have the schema that `rowbell migrate` installs.
    expectSchemaOfMigrate() {
      const current = { ...env }, dump = () => app.sh(String.raw`pg_dump --schema-only --schema rowbell | grep -v '^.\(un\)\?restrict '`);
      const installed = dump();
      app.database(`${env.PGDATABASE}_migrated`);
      app.sh('rowbell migrate --no-roles');
      app.sql(`create table posts (id serial primary key, title text, team_id text, draft text);
        select rowbell.publish_table('posts', '{"scope": "team_id", "include": ["team_id", "draft"]}')`);
      const withoutOids = text => text.replace(/\b\d{5,}\b/g, 'N'); // capture functions contain those of their table
      assert.ok(withoutOids(dump()) === withoutOids(installed), 'the dumps of the schema are equal');
      Object.assign(env, current);
    },
    // Runs a script while two sessions write. No write may fail, and each must have its event, with the value of team_id.
    async besideWriters(script) {
      app.sql(`insert into posts (title, team_id) values ('0', 'one'), ('0', 'two')`);
      const writers = app.sql('select id from posts').split('\n').map(id => {
        const writer = spawn('psql', ['-Xq', '-v', 'ON_ERROR_STOP=1', env.DATABASE_URL], { stdio: ['pipe', 'ignore', 'inherit'] });
        t.after(() => writer.kill());
        writer.stdin.end(`update posts set title = title::int + 1 where id = ${id} \\watch 0.05\n`);
        return writer;
      });
      const bothWrite = (since = app.sql('select pg_current_xact_id()')) =>
        until('both write', () => app.sql(`select count(distinct scope) from rowbell.events where xact > '${since}' and key <> ''`) === '2');
      await bothWrite();
      app.sh(script);
      await bothWrite();
      await Promise.all(writers.map(writer => writer.kill() && once(writer, 'exit')));
      assert.equal(app.sql(`select count(*) - (select sum(title::int) from posts)
        from rowbell.events e join rowbell.event_values v on v.event_seq = e.seq
       where e.op = 'update' and v.new[array_position(v.columns, 'team_id')] = to_jsonb(e.scope)`), '0');
    },
    // Deploys twice to the current database. Then a change of the table must reach the subscription of rowbell.yaml.
    async deploy() {
      const script = app.take('sh');
      await app.besideWriters(script);
      app.sh(script);
      app.sql(`insert into posts (title, org_id) values ('Live', 'live')`);
      app.sh('rowbell-relay --once');
      assert.equal(app.sql(`select string_agg(t.type || ' ' || e.scope, ', ') from rowbell.jobs j
        join rowbell.subscriptions s on s.id = j.subscription_id and s.name = 'mailer'
        join rowbell.events e on e.seq = j.event_seq join rowbell.event_types t on t.id = e.type_id where e.scope = 'live'`), 'posts.create live');
      assert.equal(app.sql(`select string_agg(problem, ', ') from rowbell.doctor() where subject like '%posts%'`), '');
    },
  };
  for (const [name, text] of Object.entries(files)) app.write(name, text);
  return app;
}
