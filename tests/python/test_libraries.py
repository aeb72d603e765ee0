"""What only the package for Python has, with each kind of connection. package.test.mjs runs it, in the database of queue.mjs."""
import asyncio
import json
import os
import threading
import time
from contextlib import asynccontextmanager, contextmanager, suppress
from datetime import timedelta
from decimal import Decimal

import django.db
import psycopg
import pytest
import sqlalchemy.orm
from asgiref.sync import sync_to_async
from django.conf import settings

import rowbell
import rowbell.django
from rowbell import sessions

URL = os.environ["DATABASE_URL"]
TRACE = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
RECORD = "select rowbell.record('mail', %(subject)s, cast(%(data)s as jsonb), 't')"
GREET = "insert into greetings values (%(email)s) returning 1"
ATTEMPTS = "select coalesce(code, class) from rowbell.attempts order by event_seq, attempt"

DATABASE = {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"], "CONN_MAX_AGE": None}
settings.configure(DATABASES={"default": DATABASE})
SQLALCHEMY_URL = "postgresql+psycopg://"
engine = sqlalchemy.create_engine(SQLALCHEMY_URL)
observer = psycopg.connect(URL, autocommit=True)


@contextmanager
def in_django():
    yield django.db.connection


LIBRARIES = {
    "psycopg": lambda: psycopg.connect(URL, autocommit=True, row_factory=psycopg.rows.dict_row),
    "django": in_django,
    "session": lambda: sqlalchemy.orm.Session(engine),
    "connection": engine.connect,
}
each_library = pytest.mark.parametrize("connect", LIBRARIES.values(), ids=LIBRARIES.keys())


def column(statement, db=observer):
    return [value for (value,) in sessions.execute(db, statement)]


def record(db, subject, data="{}"):
    sessions.execute(db, RECORD, subject=subject, data=data)


def add(*subjects):
    for subject in subjects:
        record(observer, subject)
    observer.execute("select rowbell.make_jobs(committed => true)")


def until(condition):
    end = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.02)


@contextmanager
def running(worker, *url):
    thread = threading.Thread(target=worker.run, args=url)
    thread.start()
    try:
        yield
    finally:
        worker.stop(0)
        thread.join()


class Undo(Exception):
    pass


@contextmanager
def rolled_back(db):
    with suppress(Undo), sessions.transaction(db, may_nest=False):
        yield
        raise Undo


@pytest.fixture(autouse=True)
def empty():
    observer.execute("select rowbell.clear_events(); delete from greetings")


@each_library
def test_the_writes_commit_with_the_job_or_not_at_all(connect):
    def handle(job):
        with connect() as db:
            if job.subject == "nested":
                with sessions.transaction(db, may_nest=False), job.transaction(db):
                    pass
            with job.transaction(db):
                sessions.execute(db, GREET, email=job.subject)
                if job.subject == "taken":
                    observer.execute("update rowbell.jobs set lease_token = 1 where lease_token is not null")
                if job.subject == "fails":
                    raise Undo

    errors = []
    add("fails", "nested", "commits", "taken")
    with running(rowbell.Worker("w", {"mail": handle}, on_error=lambda error, job: errors.append(str(error))), URL):
        until(lambda: len(errors) == 3)
    assert (column("select email from greetings"), column(ATTEMPTS)) == (["commits"], ["failed", "failed", "delivered"])
    assert "is in a transaction already" in errors[1] and "is stale" in errors[2]


@each_library
def test_run_jobs_stays_inside_the_transaction(connect):
    def handle(job):
        if job.subject == "later":
            raise rowbell.Postpone(timedelta(hours=1))
        with job.transaction() as db:
            sessions.execute(db, GREET, email=job.subject)
            if job.subject == "first":
                record(db, "caused")
            if job.subject == "broken":
                raise rowbell.PermanentError("no")

    worker = rowbell.Worker("w", {"mail": handle})
    record(observer, "committed")
    with connect() as db, rolled_back(db):
        record(db, "first", '{"part": 0.12345678901234567891, "big": 9007199254740993}')
        record(db, "later")
        jobs = worker.run_jobs(db)
        assert [job.subject for job in jobs] == ["first", "later", "caused"]
        assert jobs[0].data == {"part": Decimal("0.12345678901234567891"), "big": 9007199254740993}
        record(db, "broken")
        with pytest.raises(rowbell.PermanentError):
            worker.run_jobs(db)
        assert column("select email from greetings", db) == ["first", "caused"]
        assert column(ATTEMPTS, db) == ["delivered", "postponed", "delivered", "failed"]
    assert column("select email from greetings") == []
    assert [job.subject for job in worker.run_jobs(observer)] == ["committed"]


@each_library
def test_the_context_reaches_the_events_of_its_block_only(connect):
    observer.execute("""select rowbell.set_worker('w', '{"context": true}')""")
    try:
        with connect() as db:
            with rowbell.context(db, {"actor": "Zoë 100%"}, TRACE):
                with rowbell.context(db, {"actor": "Zoë 100%"}), rowbell.context(db):
                    record(db, "inside")
            with rowbell.context(db, traceparent="\0" * 55):
                record(db, "without")
        jobs = rowbell.Worker("w", {"mail": lambda job: None}).run_jobs(observer)
    finally:
        observer.execute("""select rowbell.set_worker('w', '{"context": false}')""")
    assert [(job.data.get("context"), job.data.get("traceparent")) for job in jobs] == [({"actor": "Zoë 100%"}, TRACE), (None, None)]


def test_a_context_is_refused_where_it_would_be_lost():
    for values in {"a": "é" * 1020}, {"a": "\\\0"}, {"a": float("nan")}, {"a": "\ud800"}:
        with pytest.raises(ValueError), rowbell.context(observer, values):
            pass
    with rowbell.context(observer, {"a": "\\u0000" + "x" * 2032}):
        assert json.loads(column("select current_setting('rowbell.context')")[0])["a"].startswith("\\u0000x")
    autocommit = engine.execution_options(isolation_level="AUTOCOMMIT")
    for db in autocommit.connect(), sqlalchemy.orm.Session(autocommit):
        with db, pytest.raises(RuntimeError, match="AUTOCOMMIT"), rowbell.context(db, {}):
            pass
    with pytest.raises(TypeError, match="expected a connection"), rowbell.context(engine, {}):
        pass


@asynccontextmanager
async def async_psycopg():
    async with await psycopg.AsyncConnection.connect(URL, autocommit=True) as db:
        yield db


def async_session():
    from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
    return AsyncSession(create_async_engine(SQLALCHEMY_URL, poolclass=sqlalchemy.NullPool))


@pytest.mark.parametrize("connect", [async_psycopg, async_session])
def test_async_handlers_run_on_the_loop_of_the_caller(connect):
    async def main():
        loops, ended = [], asyncio.Event()

        async def greet(job, db=None):
            loops.append(asyncio.get_running_loop())
            async with job.async_transaction(db) as db:
                await sessions.async_execute(db, GREET, email=job.subject)

        async def serve(job):
            async with connect() as db:
                await greet(job, db)
            ended.set()

        async with connect() as db:
            with suppress(Undo):
                async with rowbell.async_context(db, {"actor": 1}):
                    await sessions.async_execute(db, RECORD, subject="tested", data="{}")
                    await rowbell.Worker("w", {"mail": greet}).async_run_jobs(db)
                    seen = await sessions.async_execute(db, "select email, current_setting('rowbell.context') from greetings")
                    raise Undo
        assert seen == [("tested", '{"actor": 1}')]
        add("served")
        serving = asyncio.create_task(rowbell.Worker("w", {"mail": serve}).async_run(URL))
        await asyncio.wait_for(ended.wait(), 60)
        serving.cancel()
        with pytest.raises(asyncio.CancelledError):
            await serving
        assert loops == [asyncio.get_running_loop()] * 2

    asyncio.run(main())
    assert column("select email from greetings") == ["served"]


def test_django_replaces_a_broken_connection_and_runs_async_handlers_on_its_own():
    def greet(job):
        with job.transaction() as db:
            sessions.execute(db, GREET, email=job.subject)
            if job.subject == "killed":
                column("select pg_terminate_backend(pg_backend_pid())", db)

    async def handle(job):
        await sync_to_async(greet)(job)

    def kill_unnoticed(job):
        column("select pg_terminate_backend(pg_backend_pid())", django.db.connection)

    ways = {"plain": kill_unnoticed}
    worker = rowbell.django.Worker("w", {"mail": lambda job: ways.get(job.subject, handle)(job)}, on_error=lambda *_: None)
    with rolled_back(django.db.connection):
        record(django.db.connection, "tested")
        worker.run_jobs()
        assert column("select email from greetings", django.db.connection) == ["tested"]
    add("killed", "plain", "served")
    with running(worker):
        until(lambda: len(column(ATTEMPTS)) == 3)
    assert column("select email from greetings") == ["served"]


def test_no_handler_counts_as_done_without_running_and_any_error_is_stored():
    class Unprintable(Exception):
        def __str__(self):
            raise Undo

    def generator(job):
        yield

    def caused(job):
        raise ExceptionGroup("tasks", [OSError("full\n\U0001f514")])

    def rolls_back(job):
        with job.transaction():
            raise psycopg.Rollback

    def unprintable(job):
        raise Unprintable

    async def exits(job):
        raise SystemExit(3)

    async def blocks(job):
        with job.transaction():
            pass

    ways = {
        generator: "TypeError: rowbell: the handler for mail is a generator, so its code has not run",
        caused: "ExceptionGroup: tasks (1 sub-exception); caused by OSError: full \U0001f514",
        rolls_back: "RuntimeError: rowbell: job.transaction rolled back",
        unprintable: "Unprintable, which cannot be printed",
        exits: "SystemExit: 3",
        blocks: "TypeError: rowbell: job.transaction would block all async handlers; use job.async_transaction",
    }
    add(*map(str, range(len(ways))))
    with running(rowbell.Worker("w", {"mail": lambda job: list(ways)[int(job.subject)](job)}, on_error=lambda *_: 1 / 0), URL):
        until(lambda: len(column(ATTEMPTS)) == len(ways))
    assert column("select error from rowbell.attempts order by event_seq") == list(ways.values())


@pytest.mark.parametrize("message, arguments, options", [
    ("name of a worker subscription", [URL, {"mail": print}], {}),
    ("needs handlers", ["w", print], {}),
    ("handler for mail is not a function", ["w", {"mail": None}], {}),
    ("is a pattern", ["w", {"posts.*": print}], {}),
    ("concurrency must be a whole number from 1 to 1000, not '2'", ["w", {"mail": print}], {"concurrency": "2"}),
    ("lease must be a number of seconds", ["w", {"mail": print}], {"lease": 600_000}),
])
def test_wrong_arguments_are_refused_at_once(message, arguments, options):
    with pytest.raises((TypeError, ValueError), match=message):
        rowbell.Worker(*arguments, **options)


def test_the_decorator_refuses_what_would_leave_a_handler_unused():
    worker = rowbell.Worker("w")
    for start in lambda: worker.run(URL), lambda: worker.run_jobs(observer):
        with pytest.raises(ValueError, match="has no handlers"):
            start()
    assert worker.handler("mail", "*")(print) is print
    for message, name in ("needs event types", print), ("has a handler already", "mail"), ("is a pattern", "posts.*"):
        with pytest.raises((TypeError, ValueError), match=message):
            worker.handler(name)(repr)
