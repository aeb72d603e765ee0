// docs/delivery/django.md as it is printed, in a project that django-admin has made.
import assert from 'node:assert/strict';
import { appendFileSync, utimesSync } from 'node:fs';
import { test } from 'node:test';
import { blocks, psql, root, until } from '../support/world.mjs';
import { ATTEMPTS, HANG, poolerStart } from '../schema/workers/queue.mjs';
import { PYTEST, application } from './application.mjs';

const [jobs, applying, tests, middleware, subclass, migration] = blocks('docs/delivery/django.md', 'python');
const [file] = blocks('docs/delivery/django.md', 'yaml');
const [migrating, applyingFile, working] = blocks('docs/delivery/django.md', 'sh')[0].split('\n');
const testing = 'python manage.py test';
const VERSION = 'select max(version) from rowbell.migrations';

async function project(t, files, settings = '') {
  const q = await application(t, {
    'blog/__init__.py': '',
    'shop/__init__.py': '',
    'blog/models.py': `from django.db import models
class Post(models.Model):
    title, author = models.TextField(), models.ForeignKey("auth.User", models.CASCADE, null=True)
    class Meta: db_table = "posts"
class Notice(models.Model):
    post = models.ForeignKey(Post, models.CASCADE)`,
  });
  await q.run('python -m django startproject config .');
  appendFileSync(`${q.cwd}/config/settings.py`, `import os
INSTALLED_APPS += ["rowbell.django", "blog", "shop"]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}}
${middleware}${settings}`);
  await q.run('python manage.py makemigrations blog');
  q.write({ 'rowbell.yaml': file, 'blog/jobs.py': jobs, ...files });
  return q;
}

test('django: the middleware leaves transactions as they are, also through a pooler', HANG, async t => {
  const q = await application(t);
  const { port } = new URL(await poolerStart({ url: q.url, start: q.startProgram }));
  await q.run(`POOLER_PORT=${port} ${PYTEST} ${root}tests/python/test_middleware.py`);
});

test('django: the guide runs as printed, finds its handlers and reloads them', HANG, async t => {
  assert.ok((jobs + tests).match(/.\n/g).length < 20);
  const q = await project(t, {
    'blog/tests.py': applying + tests,
    'blog/middleware.py': subclass,
    'shop/jobs.py': `from blog.jobs import worker
@worker.handler("orders.create", "orders.update")
def ship(job): pass`,
    'config/urls.py': `from django.http import HttpResponse
from django.urls import path
from blog.models import Post
urlpatterns = [path("", lambda request: HttpResponse(Post.objects.create(author=request.user).pk))]`,
    'blog/test_more.py': `${applying}from django.conf import settings
from django.contrib.auth.models import User
from django.db import connection
from django.test import TestCase
from blog.jobs import worker
from blog.models import Notice, Post
class MoreTest(TestCase):
    @classmethod
    def setUpTestData(cls):
        Post.objects.create(title="Shared")
    def test_shared_rows_get_jobs_and_other_apps_add_handlers(self):
        self.assertEqual((len(worker.run_jobs()), len(worker.handlers)), (1, 3))
    def test_a_deleted_post_gets_no_notice(self):
        connection.cursor().execute("select rowbell.clear_events()")
        Post.objects.create(title="Brief").delete()
        self.assertEqual((len(worker.run_jobs()), Notice.objects.count()), (1, 0))
    def context(self):
        self.client.force_login(User.objects.create(id=7))
        self.client.post("/")
        return worker.run_jobs()[-1].data["context"]
    def test_the_actor(self):
        self.assertEqual(self.context(), {"actor": 7})
    def test_the_subclass(self):
        with self.settings(MIDDLEWARE=[*settings.MIDDLEWARE[:-1], "blog.middleware.AuditMiddleware"]):
            self.assertEqual(self.context(), {"actor": 7, "path": "/"})`,
  });
  assert.match(await q.run(testing), /Ran 5 tests/);
  await q.run(`${migrating}\n${applyingFile}`);
  const post = () => q.run(`psql -Xqc "insert into posts (title) values ('Hello')"; rowbell-relay --once`);
  await post();
  const worker = q.start(`exec ${working}`);
  await q.untilIs(ATTEMPTS, 'delivered');
  worker.kill('SIGINT');
  assert.deepEqual([await worker.ended, worker.output], [0, 'Working on announce, 4 at a time.\n']);
  assert.equal(Number(await q.value('select post_id from blog_notice')), 1);

  q.write({ 'shop/jobs.py': 'from rowbell.django import Worker\nidle = Worker("shop.mail")' });
  assert.match(await q.run(`! ${working}`), /Name a worker.* announce \(blog.jobs.worker\), shop.mail \(shop.jobs.idle\)$/m);
  assert.match(await q.run(`! ${working} shop.mail`), /^CommandError: .*shop.mail has no handlers/);

  // Two subscriptions in one process, which ends if one of them cannot go on.
  q.write({ 'shop/jobs.py': 'from rowbell.django import Worker\nmail = Worker("w", {"mail": print})' });
  await q.add(['a']);
  await post();
  const both = q.start(`exec ${working} announce w`);
  await q.untilIs(ATTEMPTS, 'delivered delivered delivered');
  await q.rows(`delete from blog_notice where post_id > 1`);
  await q.rows(`select rowbell.remove_subscription('w')`);
  assert.equal(await both.ended, 1);
  assert.match(both.output, /^CommandError: .*no worker subscription named 'w'/m);
  await q.run('rm shop/jobs.py');

  // The lease outlasts the test, so the job runs again only if the restart gives it back.
  q.write({ 'blog/jobs.py': jobs.replace(/with job.*/s, 'print("busy", flush=True); job.aborted.wait()') });
  await post();
  const reloading = q.start(`exec ${working} blog.jobs.worker --reload --lease 3600 --grace 0`);
  await until('the handler runs', () => reloading.output.includes('busy'));
  for (const [text, answer] of [['def (', 'SyntaxError'], [jobs, 'Working on']]) {
    reloading.output = '';
    q.write({ 'blog/next.py': text });
    await q.run('mv blog/next.py blog/jobs.py');
    // Django misses a change that comes before its first look at a file.
    await until(answer, () => reloading.output.includes(answer) || utimesSync(`${q.cwd}/blog/jobs.py`, new Date(), new Date()));
  }
  await q.untilIs('select count(*)::int from blog_notice', 2);
});

test('django: InstallSchema with roles, routers, sqlmigrate, squashing, and a newer or unsafe schema', HANG, async t => {
  const q = await project(t, {
    'blog/migrations/0002_rowbell.py': migration.replace(/operations = .*/s,
      `operations = [InstallSchema(trust=["o'$install$"], hints={"only": "default lite"})]`),
  }, `DATABASES |= {"other": {**DATABASES["default"]}, "lite": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
class Router:
    def allow_migrate(self, db, app_label, only=None, **hints): return only and db in only
DATABASE_ROUTERS = [Router()]`);
  const asSuperuser = sql => psql(q.superuserUrl, sql), version = asSuperuser(VERSION);
  const again = 'python manage.py migrate blog 0001 && python manage.py migrate blog';
  asSuperuser('set client_min_messages = error; drop schema rowbell cascade');
  await q.run('python manage.py migrate blog --database lite; python manage.py migrate blog --database other');
  assert.equal(q.sql(`select to_regnamespace('rowbell')`), '');
  await q.run(again);
  assert.equal(q.sql(`select nspowner::regrole from pg_namespace where nspname = 'rowbell'`), 'rowbell_owner');
  assert.match(await q.run('rowbell migrate'), new RegExp(`^nothing to do: the schema is at version ${version}`));

  asSuperuser(`insert into rowbell.migrations values ('9999_later', 9999, 1, repeat('0', 64))`);
  await q.run(`psql -Xq ${q.superuserUrl} -f ${root}cli/migrate/sql/migration_note.sql
python manage.py sqlmigrate blog 0002 | psql -Xq -v ON_ERROR_STOP=1`);
  asSuperuser('alter table rowbell.migrations owner to postgres');
  assert.match(await q.run(`! (${again})`), /is not the table of the owner.*\n$/);
  assert.match(await q.run('python manage.py squashmigrations --noinput blog 0002; cat blog/migrations/*squashed*'),
    /rowbell\.django\.operations\.InstallSchema\(\s+trust=/);
});

test('django: tests get rowbell.yaml, also after InstallSchema, and no other database does', HANG, async t => {
  const q = await project(t, {
    'blog/migrations/0002_rowbell.py': migration,
    'blog/tests.py': `${tests}${applying}
from unittest import mock
from django.db import connection, transaction
class MoreTest(TestCase):
    def test_a_retry(self):
        Post.objects.create()
        with mock.patch.object(Notice, "save", side_effect=OSError), self.assertRaises(OSError), transaction.atomic():
            worker.run_jobs()
        worker.run_jobs()
        self.assertEqual(Notice.objects.count(), 1)
    def test_refusals(self):
        self.assertRaisesRegex(RuntimeError, "setUpModule", apply_file)
        with mock.patch.dict(connection.settings_dict, NAME="contest"):
            self.assertRaisesRegex(RuntimeError, "word test", apply_file)`,
  });
  const output = await q.run(`DIRECT_DATABASE_URL=$DATABASE_URL ROWBELL_DATABASE_URL=$DATABASE_URL ${testing} --parallel 2`);
  assert.match(output, /Ran 3 tests/);
  assert.match(await q.run(`echo 'tables: {missing: {}}' >rowbell.yaml; ! ${testing}`), /was not applied to .*missing/s);
});
