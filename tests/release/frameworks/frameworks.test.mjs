// The recipes of docs/setup/frameworks.md, with the real frameworks and a login that is no superuser. Production has the first migrations
// before the column changes. Where a recipe prevents a failure, its test also shows that failure.
import assert from 'node:assert/strict';
import { symlinkSync } from 'node:fs';
import { test } from 'node:test';
import { alembic, django, drizzle, flyway, knex, rails } from './applications.mjs';
import { recipe, titles } from './recipe.mjs';

const options = { timeout: 600_000 };

test('every recipe has a test', () => {
  assert.deepEqual(titles, ['Django', 'Rails', 'SQLAlchemy with Alembic', 'Drizzle', 'Knex', 'Flyway']);
});

test('Django: publish in a migration, and manage.py test', options, async t => {
  const app = recipe(t, 'Django', django);
  app.database('django');
  app.sh('python manage.py makemigrations blog');
  app.follow('blog/migrations/0002_rowbell.py');
  app.sh('python manage.py migrate');

  app.edit('blog/models.py', /team_id(.*\n).*draft.*\n/, 'org_id$1');
  app.follow('blog/migrations/0003_rename_team.py');
  assert.match(app.follow('blog/tests.py', 'sh'), /^Ran 1 test .*\n\nOK$/m);
  const undo = app.edit('blog/migrations/0003_rename_team.py', /^.*RunSQL\(follow.*\n/m, '');
  app.sh('python manage.py test');
  undo();

  await app.deploy();
  app.sh('python manage.py makemigrations --check && python manage.py migrate blog 0002');
  app.sql(`select rowbell.clear_events(current_database()); insert into posts (title, team_id) values ('Back', 'back')`);
  assert.equal(app.sql('select scope from rowbell.recorded_events()'), 'back');
  const eventsAfter = migration => {
    app.sh(`python manage.py migrate blog ${migration}`);
    app.sql(`select rowbell.clear_events(current_database()); insert into posts (title, team_id) values ('Again', 'back')`);
    return app.sql('select count(*) from rowbell.recorded_events()');
  };
  assert.deepEqual(['0001', '0002'].map(eventsAfter), ['0', '1']);
  app.finish();
});

test('Django: a project with a committed rowbell.sql works, and can switch to InstallSchema', options, t => {
  const app = recipe(t, 'Django', django), migration = 'blog/migrations/0002_rowbell.py';
  app.database('django_file');
  app.edit('settings.py', '["blog"]', '["rowbell.django", "blog"]');
  app.sh('python manage.py makemigrations blog; rowbell migrate --sql --no-roles > blog/migrations/rowbell.sql');
  app.follow(migration);
  const undo = app.edit(migration, /from rowbell.*?\n(.*)InstallSchema\(roles=False\)/s,
    'from pathlib import Path\n$1migrations.RunSQL([Path(__file__).with_name("rowbell.sql").read_text()], reverse_sql=migrations.RunSQL.noop)');
  app.sh('python manage.py migrate');
  undo();
  app.remove('blog/migrations/rowbell.sql');
  assert.match(app.sh('python manage.py migrate'), /No migrations to apply/);
  app.sh('python manage.py migrate blog 0001; python manage.py migrate');
  app.sql(`select rowbell.clear_events(current_database()); insert into posts (title, team_id) values ('Hello', 'acme')`);
  assert.equal(app.sql('select scope from rowbell.recorded_events()'), 'acme');
});

test('Rails: schema.rb and structure.sql keep capture', options, async t => {
  const app = recipe(t, 'Rails', rails);
  const passed = /^1 runs, 1 assertions, 0 failures, 0 errors/m;
  const expectWorking = () => {
    app.sql(`select rowbell.clear_events(current_database()); insert into posts (org_id) values ('a'); select rowbell.record('order.paid', 'orders/1')`);
    assert.equal(app.sql(`select string_agg(type, ' ') from rowbell.recorded_events()`), 'posts.create order.paid');
  };
  app.database('rails_test');
  app.database('rails');
  app.follow('sh', 'config/initializers/rowbell.rb', 'db/migrate/20260102000000_add_rowbell.rb', 'db/migrate/20260103000000_rename_team.rb');
  app.write('db/migrate/20260104000000_declare.rb', `class Declare < ActiveRecord::Migration[6.1]
    def up = execute(%q(select rowbell.declare_type('order.paid', 'A "#{total}" isn''t run', webhook => true)))
  end`);
  assert.match(app.follow('test/models/post_test.rb', 'sh'), passed);
  const schema = app.read('db/schema.rb');

  // Loading replaces the tables of a database in use. A new developer's dump is the same.
  app.sh('bin/rails db:schema:load');
  expectWorking();
  app.database('rails_loaded_test');
  app.database('rails_loaded');
  app.sh('bin/rails db:schema:load db:schema:dump');
  assert.equal(app.read('db/schema.rb'), schema);
  expectWorking();

  const undo = app.edit('config/initializers/rowbell.rb', /^ActiveSupport.*/m, '');
  app.sh('bin/rails db:schema:dump');
  assert.doesNotMatch(app.read('db/schema.rb'), /publish/);
  undo();

  app.database('rails_production');
  app.env.RAILS_ENV = 'production';
  app.sh('bin/rails db:migrate VERSION=20260102000000');
  await app.deploy();
  delete app.env.RAILS_ENV;

  const structure = () => app.read('db/structure.sql').replace(/^\\(un)?restrict .*/gm, '');
  app.edit('config/application.rb', ':ruby', ':sql');
  app.follow('config/initializers/rowbell_structure.rb');
  app.database('rails_sql_test');
  app.database('rails_sql');
  assert.match(app.sh('bin/rails db:migrate && bin/rails test'), passed);
  const dumped = structure();
  app.database('rails_sql_loaded_test');
  app.database('rails_sql_loaded');
  app.sh('bin/rails db:schema:load db:schema:dump');
  assert.ok(structure() === dumped, 'structure.sql is the same after it was loaded');
  expectWorking();
  app.finish();
});

test('Alembic: autogenerate with include_schemas leaves Rowbell alone', options, async t => {
  const app = recipe(t, 'SQLAlchemy with Alembic', alembic);
  const proposal = () => {
    app.sh('alembic revision --autogenerate --rev-id next -m x');
    const operations = app.read('migrations/versions/next_x.py').match(/\bop\.\w+\(.*/g) ?? [];
    app.remove('migrations/versions/next_x.py');
    return operations;
  };
  app.database('alembic');
  const production = { ...app.env };
  app.sh('alembic init migrations');
  app.follow('migrations/env.py');
  app.sh('alembic revision --autogenerate --rev-id 0001 -m posts');
  app.follow('sh', 'migrations/versions/0002_rowbell.py');
  app.sh('alembic upgrade head');
  assert.deepEqual(proposal(), []);
  const undo = app.edit('migrations/env.py', /^ *include_name=.*\n/m, '');
  assert.ok(proposal().includes(`op.drop_table('events', schema='rowbell')`));
  undo();

  app.edit('models.py', /team_id(.*\n).*draft.*\n/, 'org_id$1');
  app.follow('migrations/versions/0003_rename_team.py');
  app.database('alembic_test');
  assert.match(app.follow('test_posts.py', 'sh'), / 1 passed/);

  Object.assign(app.env, production);
  await app.deploy();
  assert.deepEqual(proposal(), []);
  app.finish();
});

// drizzle-kit asks only on a terminal. This runs a script on one, and types the keys when the question has appeared.
const answering = `import os, pty, sys
question, keys, script = sys.argv[1].encode(), sys.argv[2].encode(), sys.argv[3]
child, terminal = pty.fork()
if child == 0:
    os.execvp("bash", ["bash", "-ec", "stty cols 200 rows 50\\n" + script])
seen = b""
try:
    while part := os.read(terminal, 65536):
        if question not in seen and question in seen + part:
            os.write(terminal, keys)
        seen += part
except OSError:  # the script has ended
    pass
sys.stdout.buffer.write(seen)
sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
`;

test('Drizzle: drizzle-kit leaves Rowbell alone', options, async t => {
  const app = recipe(t, 'Drizzle', drizzle);
  symlinkSync(new URL('node_modules', import.meta.url), `${app.directory}/node_modules`);
  app.write('answering.py', answering);
  const answer = (question, keys, script) => {
    Object.assign(app.env, { QUESTION: question, KEYS: keys, SCRIPT: script });
    return app.sh('python answering.py "$QUESTION" "$KEYS" "$SCRIPT"');
  };
  app.database('drizzle');
  const production = { ...app.env };
  app.follow('drizzle.config.ts');
  app.sh('npx drizzle-kit generate --name posts');
  app.follow('sh');
  app.sh('npx drizzle-kit migrate');
  assert.match(app.sh('npx drizzle-kit push'), /No changes detected/);
  const undo = app.edit('drizzle.config.ts', `['public']`, `['public', 'rowbell']`);
  assert.match(answer('No, abort', '\r', 'npx drizzle-kit push --strict --verbose'), /DROP TABLE "rowbell"\."events"/);
  undo();

  app.edit('schema.ts', `teamId: text('team_id'), draft: text()`, `orgId: text('org_id')`);
  answer('rename column', '\x1b[B\r', app.take('sh'));
  assert.match(app.read('drizzle/0003_rename_team.sql'), /RENAME COLUMN/);
  app.database('drizzle_test');
  assert.match(app.follow('posts.test.ts', 'sh'), /^. pass 1$/m);

  Object.assign(app.env, production);
  await app.deploy();
  assert.match(app.sh('npx drizzle-kit push'), /No changes detected/);
  app.finish();
});

test('Knex: knex.raw finds no placeholder, also in a checkout with CRLF', options, async t => {
  const app = recipe(t, 'Knex', knex);
  symlinkSync(new URL('node_modules', import.meta.url), `${app.directory}/node_modules`);
  app.database('knex');
  app.follow('sh', 'migrations/0002_rowbell.js');
  app.edit('migrations/rowbell.sql', /\n/g, '\r\n');
  app.sh('npx knex migrate:latest');
  app.expectSchemaOfMigrate();
  app.follow('migrations/0003_rename_team.js');
  await app.deploy();
  app.finish();
});

test('Flyway: it finds no placeholder, and migrates again after clean', options, async t => {
  const app = recipe(t, 'Flyway', flyway);
  app.database('flyway');
  app.follow('sh', 'sql/V3__publish.sql');
  app.sh('javac --release 25 -proc:none -cp "$ROWBELL_TEST_FLYWAY/*" Main.java && flyway migrate');
  app.expectSchemaOfMigrate();
  app.follow('sql/V4__rename_team.sql');
  await app.deploy();
  app.sh('flyway clean migrate');
  app.sql(`select rowbell.clear_events(current_database()); insert into posts (org_id) values ('again')`);
  assert.equal(app.sql('select scope from rowbell.recorded_events()'), 'again');
  app.finish();
});
