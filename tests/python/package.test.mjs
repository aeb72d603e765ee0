// The package for Python: docs/delivery/python.md as it is printed, its build, and the tests with pytest.
import assert from 'node:assert/strict';
import { cpSync, readFileSync, readdirSync } from 'node:fs';
import { test } from 'node:test';
import { blocks, root } from '../support/world.mjs';
import { version } from '../release/package/source.mjs';
import { HANG } from '../schema/workers/queue.mjs';
import { PYTEST, application } from './application.mjs';

const [plain, withSession, asyncGreet, withPytest, view] = blocks('docs/delivery/python.md', 'python');
const [install, generate] = blocks('docs/delivery/python.md', 'sh');

test('python: psycopg, Django and SQLAlchemy, in a worker, in a test and with a context', HANG, async t => {
  const q = await application(t);
  await q.run(`${PYTEST} ${root}tests/python/test_{libraries,lost_writes}.py`);
});

test('python: handlers that hang, commit or fork', HANG, async t => {
  const q = await application(t);
  await q.run(`${PYTEST} ${root}tests/python/test_handlers.py`);
});

test('python: the worker of the manual runs and is tested, also async and with SQLAlchemy', HANG, async t => {
  const SQLALCHEMY = `import sqlalchemy, sqlalchemy.orm as orm
Session = orm.sessionmaker(sqlalchemy.create_engine("postgresql+psycopg://"))
class Greeting(orm.declarative_base()):
    __tablename__, email = "greetings", sqlalchemy.Column(sqlalchemy.Text, primary_key=True)
`;
  const withHandler = text => plain.replace(/^def greet.*?\n\n/ms, text);
  const programs = { 'jobs.py': plain, 'in_async.py': withHandler(asyncGreet), 'in_session.py': SQLALCHEMY + withHandler(withSession) };
  const q = await application(t, { ...programs, 'test_jobs.py': withPytest });
  q.sql(`select rowbell.declare_type('user.signed_up'), rowbell.add_worker('welcome', '{user.signed_up}')`);
  await q.run(PYTEST);
  q.write({ 'view.py': `import rowbell\n${SQLALCHEMY}user_id, traceparent = 7, None\n${view}` });
  assert.equal(await q.run('python view.py'), '');
  assert.equal((await q.rows('delete from greetings returning email')).length, 1);
  for (const program in programs) {
    await q.add(['users/1'], JSON.stringify({ email: program }), 'user.signed_up');
    const worker = q.start(`exec python ${program}`);
    await q.untilIs(`select count(*)::int from greetings where email = '${program}'`, 1);
    worker.kill('SIGTERM');
    assert.deepEqual([await worker.ended, worker.output], [0, '']);
  }
  assert.deepEqual(await q.rows('select email from greetings'), Object.keys(programs));
});

test('python: generated types are checked by mypy, and odd names stay text', HANG, async t => {
  const odd = '"""\'\\\nimport x #';
  const schema = {
    type: 'object', description: odd, required: ['email', 'tree'],
    $defs: { tree: { type: 'object', properties: { children: { type: 'array', items: { $ref: '#/$defs/tree' } } } } },
    properties: {
      email: { type: 'string', description: 'type: ignore' }, price: { type: ['number', 'null'] }, tree: { $ref: '#/$defs/tree' },
      [odd]: { enum: [odd, 1, true, null], description: odd }, 'a-b': { properties: { x: { const: 1.5 } } }, a_b: { properties: { y: false } },
      both: { allOf: [{ properties: { a: true } }, { properties: { b: true } }] }, counts: { type: 'object', additionalProperties: { type: 'integer' } },
    },
  };
  const q = await application(t, {
    'schema.json': JSON.stringify(schema),
    'use.py': `from decimal import Decimal
from typing import Any, Literal, assert_type, get_type_hints
import events, rowbell
worker = rowbell.Worker("welcome")
@worker.handler("user.signed_up")
def greet(job: rowbell.Job[events.UserSignedUp]) -> str:
    return job.data["email"]
def call(job: Any) -> None:
    assert_type(greet(job), str)
@worker.handler("none")  # type: ignore
def no_handler(job: int) -> None: ...
def use(user: events.UserSignedUp, order: events.OrdersCreate) -> None:
    assert_type(user["email"], str)
    assert_type(user["price"], int | Decimal | None)
    assert_type(user["tree"]["children"][0]["children"][0], events.UserSignedUp_Tree)
    assert_type(user["counts"], dict[str, int])
    assert_type(user["both"], Any)
    assert_type(order["op"], Literal["create"])
    assert_type(order["new"]["id"], int)
    user["emial"]  # type: ignore
assert ${JSON.stringify(odd)} in get_type_hints(events.UserSignedUp)
assert {"None_", "Type2faSent"} <= set(dir(events))`,
  });
  q.sql(`create table orders (id int primary key); select rowbell.publish_table('orders', '{"include": ["id"]}');
    select rowbell.declare_type('none'), rowbell.declare_type('2fa.sent'), rowbell.add_worker('welcome', '{*}', options => '{"include": ["id"]}')`);
  await q.run(`rowbell type declare user.signed_up --schema schema.json --description '""" \\'
${generate}python use.py; python -m mypy --strict --cache-dir /dev/null use.py`);
});

test('python: from a git URL and from an sdist, the package has the SQL of the CLI', HANG, async t => {
  const q = await application(t, {
    'show.py': `import sys, rowbell.schema
print(rowbell.schema.install_sql(sys.argv[1] == "roles", sys.argv[2:]))`,
  });
  for (const part of ['python', 'meson.build', 'migrations', 'schema', 'common', 'cli/sql', 'cli/migrate/sql', 'relay/sql',
                      'dispatcher/store/sql']) {
    cpSync(root + part, `${q.cwd}/source/${part}`, { recursive: true, filter: path => !/\/(build|__pycache__|.*\.egg-info|.*\.c)$/.test(path) });
  }
  const files = folder => readdirSync(`${q.cwd}/${folder}`, { recursive: true }).sort();
  const expected = [...files('source/python/rowbell'), 'schema.json'].sort();
  const OFFLINE = '--quiet --no-index --no-deps --no-build-isolation --no-cache-dir --no-compile';
  await q.run(`git -C source init -q; git -C source add .; git -C source -c user.name=a -c user.email=a@b commit -qm all
${install.split('\n')[1].replace('/path/to/rowbell', `${q.cwd}/source`)} ${OFFLINE} --target from_git
(cd source/python; python -c 'import setuptools.build_meta as backend; backend.build_sdist("../..")')
rm -r source/migrations
pip install ${OFFLINE} --target from_sdist rowbell-*.tar.gz
pip install ${OFFLINE} --target alone source/python`);
  assert.match(readFileSync(`${q.cwd}/from_git/rowbell-${version}.dist-info/METADATA`, 'utf8'), /^Requires-Dist: psycopg/m);
  assert.match(await q.run('! PYTHONPATH=alone python show.py roles'), /this package has no SQL/);

  const odd = String.raw`"a'\\\$step\$"`;
  for (const [site, words, flags] of [['from_git', 'none', '--no-roles'], ['from_sdist', `roles ${odd} b`, `--trust ${odd},b`]]) {
    assert.deepEqual(files(`${site}/rowbell`), expected);
    // The CLI's statement is DO and a constant, whose escapes the server removes.
    const block = await q.value((await q.run(`rowbell migrate --sql ${flags}`)).replace(/^do /m, 'select '));
    assert.ok(block.length > 1e6 && (await q.run(`PYTHONPATH=${site} python show.py ${words}`)).includes(block), site);
  }
});
