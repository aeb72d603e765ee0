"""Handlers that hang, commit or fork, with each kind of connection. package.test.mjs runs it, as test_libraries.py."""
import asyncio
import importlib.util
import json
import subprocess
import sys
import threading
import traceback
from contextlib import suppress
from pathlib import Path

import django.db.transaction
import psycopg
import pytest
import sqlalchemy.orm
from test_libraries import (ATTEMPTS, GREET, LIBRARIES, SQLALCHEMY_URL, URL, add, column, each_library,
                            empty, engine, observer, record, rolled_back, running, until)

import rowbell
import rowbell.django
from rowbell import sessions, sql_text, urls
from rowbell.layers import Layers

__all__ = ["empty"]  # a fixture

TIMEOUT = 3  # enough for a good job on a busy machine
GREETINGS = "select email from greetings"
LOCKS = """select pid from pg_locks join pg_database d on d.oid = database
            where datname = current_database() and relation = 'greetings'::regclass"""
ASYNC_DRIVERS = [name for name in ("psycopg", "asyncpg") if importlib.util.find_spec(name)]


def quiet(handler, **options):
    return rowbell.Worker("w", {"mail": handler}, on_error=lambda *_: None, **options)


def send(db, statement):
    if hasattr(db, "cursor"):
        db.cursor().execute(statement)
    else:
        db.execute(sqlalchemy.text(statement))


def test_a_timeout_ends_the_transaction_of_each_library():
    opened, ended = threading.Event(), []

    def handle(job):
        library, way = job.subject.split()
        with suppress(Exception), LIBRARIES[library]() as db, job.transaction(db):
            send(db, "set local idle_in_transaction_session_timeout = 0")
            sessions.execute(db, GREET, email=way)
            if way != "good":
                with suppress(Exception):
                    opened.wait() if way == "waits" else send(db, "select pg_sleep(3600)")
                with suppress(Exception):
                    db.rollback()
                sessions.execute(db, GREET, email="late")
        ended.append(job)

    add(*(f"{library} {way}" for library in LIBRARIES for way in ("waits", "queries")))
    with running(quiet(handle, timeout=TIMEOUT, concurrency=8), URL):
        until(lambda: len(column(ATTEMPTS)) == 8 and not column(LOCKS))
        opened.set()
        until(lambda: len(ended) == 8)
        add(*(f"{library} good" for library in LIBRARIES))
        until(lambda: len(ended) == 12)
    assert (column(ATTEMPTS), column(GREETINGS)) == (["failed"] * 8 + ["delivered"] * 4, ["good"] * 4)


def test_an_async_session_is_cut_and_guarded_too():
    async def handle(job):
        from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
        driver, way = job.subject.split()
        async with AsyncSession(create_async_engine(f"postgresql+{driver}://", poolclass=sqlalchemy.NullPool)) as db:
            async with job.async_transaction(db):
                await sessions.async_execute(db, GREET, email=way)
                if way == "hangs":
                    query = asyncio.create_task(sessions.async_execute(db, "select pg_sleep(3600)"))
                    with suppress(asyncio.CancelledError):
                        await asyncio.shield(query)
                    await query
                elif way != "good":
                    with suppress(Exception):
                        await (db.commit() if way == "commits" else db.execute(sqlalchemy.text(way)))

    add(*(f"{driver} {way}" for driver in ASYNC_DRIVERS for way in ("hangs", "commits", "end", "rollback", "select 1 / 0", "good")))
    with running(quiet(handle, timeout=TIMEOUT * 2, concurrency=4), URL):
        until(lambda: len(column(ATTEMPTS)) == 6 * len(ASYNC_DRIVERS) and not column(LOCKS))
    assert column(GREETINGS) == ["good"] * len(ASYNC_DRIVERS)
    assert "poisoned" not in column("select state from rowbell.job_states")


def test_a_connection_that_has_returned_to_its_pool_is_not_cut():
    single = sqlalchemy.create_engine(SQLALCHEMY_URL, pool_size=1, max_overflow=0)
    returned, opened = threading.Event(), threading.Event()

    def handle(job):
        with sqlalchemy.orm.Session(single) as db, job.transaction(db):
            db.close()
            returned.set()
            opened.wait()

    add("a")
    with running(quiet(handle, timeout=TIMEOUT), URL):
        until(returned.is_set)
        with single.begin() as bystander:
            until(lambda: column(ATTEMPTS, bystander) == ["failed"])
        opened.set()


def test_the_worker_stops_if_all_jobs_share_a_connection_that_was_cut():
    shared = psycopg.connect(URL, autocommit=True)

    def handle(job):
        with job.transaction(shared):
            send(shared, "select pg_sleep(3600)")

    add("a", "b")
    with pytest.raises(RuntimeError, match="give each job its own connection"):
        quiet(handle, timeout=TIMEOUT).run(URL)
    assert column(ATTEMPTS) == ["failed"]


@each_library
def test_a_worker_and_run_jobs_refuse_the_same(connect):
    ways = {
        "commit": lambda db: db.commit(),
        "rollback": lambda db: db.rollback(),
        "raw commit": lambda db: send(db, "commit"),
        "raw rollback": lambda db: send(db, "rollback"),
        "deferred": lambda db: send(db, "insert into once values (1), (1)"),
        "nested": None,
    }

    def handle(job, db):
        if job.subject == "nested":
            with sessions.transaction(db, may_nest=True), job.transaction(db):
                return
        with job.transaction(db):
            sessions.execute(db, GREET, email="before")
            ways[job.subject](db)
            sessions.execute(db, GREET, email="after")

    def serve(job):
        with connect() as db:
            handle(job, db)

    errors = "select left(error, 70) from rowbell.attempts order by event_seq"
    observer.execute("create table if not exists once (n int unique deferrable initially deferred)")
    with connect() as db, rolled_back(db):
        for way in ways:
            record(db, way)
            with pytest.raises(Exception):
                quiet(lambda job: handle(job, db)).run_jobs(db)
        tested = column(errors, db)
    add(*ways)
    with running(quiet(serve), URL):
        until(lambda: len(column(ATTEMPTS)) == len(ways))
    assert (column(errors), column(GREETINGS)) == (tested, [])
    assert "is refused" in tested[2] and "rolled back" in tested[3]


def test_only_a_commit_of_the_driver_poisons_and_a_rollback_hides_no_error():
    ways = [
        ("django", lambda db: (Layers(db).driver.commit(), sessions.execute(db, GREET, email="after"))),
        ("session", lambda db: Layers(db).driver.commit()),
        ("psycopg", lambda db: psycopg.ClientCursor(db).execute("commit")),
        ("session", lambda db: db.get_transaction().commit()),
        ("connection", lambda db: db.get_transaction().commit()),
        ("session", lambda db: db.rollback()),
        ("session", lambda db: db.close()),
    ]

    def handle(job):
        library, way = ways[int(job.subject)]
        with LIBRARIES[library]() as db, job.transaction(db):
            sessions.execute(db, GREET, email=job.subject)
            way(db)
            raise rowbell.Postpone(3600)

    add(*map(str, range(len(ways))))
    with running(quiet(handle), URL):
        until(lambda: len(column(ATTEMPTS)) == len(ways))
    assert column(ATTEMPTS) == ["failed"] * 5 + ["postponed"] * 2
    assert column("select state from rowbell.job_states order by event_seq") == ["poisoned"] * 3 + ["waiting"] * 4
    assert (sorted(column(GREETINGS)), column(LOCKS)) == (["0", "1", "2"], [])


def test_the_worker_stops_if_hung_handlers_hold_a_whole_pool(monkeypatch):
    single, opened = sqlalchemy.create_engine(SQLALCHEMY_URL, pool_size=1, max_overflow=0), threading.Event()

    def handle(job):
        with sqlalchemy.orm.Session(single) as db, job.transaction(db):
            opened.wait()

    monkeypatch.setattr("rowbell.runner.STALL_SECONDS", 0)
    add("a", "b")
    with pytest.raises(RuntimeError, match="every connection of a pool"):
        quiet(handle, timeout=TIMEOUT).run(URL)
    opened.set()
    assert column(ATTEMPTS) == ["failed"]


def test_run_jobs_has_the_timeout_the_callbacks_and_the_sessions_of_a_worker():
    def reads_first(job):
        with sqlalchemy.orm.Session(db) as session:
            column("select 1", session)
            with job.transaction(session):
                pass

    def announces(job):
        with job.transaction():
            django.db.transaction.on_commit(lambda: called.append("handler"))

    for handler, timeout, message in (reads_first, None, "in a transaction already"), (lambda job: job.aborted.wait(), 0.01, "timeout"):
        with engine.connect() as db, rolled_back(db), pytest.raises(Exception, match=message):
            record(db, "a")
            quiet(handler, timeout=timeout).run_jobs(db)
    called = []
    with rolled_back(django.db.connection):
        django.db.transaction.on_commit(lambda: called.append("test"))
        record(django.db.connection, "a")
        rowbell.django.Worker("w", {"mail": announces}).run_jobs()
    assert called == ["handler"]


def test_no_exception_ends_a_thread_of_the_worker_in_silence(caplog):
    async def leave(error):
        raise error

    async def handle(job):
        await asyncio.create_task(leave(errors[int(job.subject)]))

    errors = [SystemExit, KeyboardInterrupt, asyncio.CancelledError, BaseException]
    add(*"0123")
    with running(quiet(handle), URL):
        until(lambda: column(ATTEMPTS) == ["failed"] * 4)
    with pytest.raises(SystemExit):
        quiet(print).run(sys.exit)
    for url, message in (URL, "no worker subscription named 'missing'"), (None, "must be a str"):
        with suppress(Exception):
            asyncio.run(rowbell.Worker("missing", {"*": print}).async_run(url))
        assert message in caplog.text


def program(text):
    add("a")
    prelude = "import asyncio, multiprocessing, os, signal, subprocess, sys, time, rowbell.process, rowbell.runner"
    return subprocess.run([sys.executable, "-c", prelude + text], capture_output=True, text=True, timeout=120)


def test_children_get_the_former_signal_handlers():
    ended = program("""
def handle(job):
    for _ in range(10):
        child = multiprocessing.get_context("fork").Process(target=time.sleep, args=[100])
        child.start(), child.terminate(), child.join()
        assert child.exitcode == -15
    assert subprocess.call(["sh", "-c", "kill $$; sleep 100"], preexec_fn=os.getpid) == -15
    if os.fork() == 0:
        sys.exit(7 if signal.getsignal(signal.SIGINT) is print and signal.set_wakeup_fd(-1) == -1 else 1)
    print(os.wait()[1] >> 8, signal.pthread_sigmask(signal.SIG_BLOCK, []))
    os.kill(os.getpid(), signal.SIGTERM)
signal.signal(signal.SIGINT, print)
rowbell.Worker("w", {"*": handle}).run("")""")
    assert (ended.returncode, ended.stdout) == (0, "7 set()\n"), ended.stderr


def test_a_process_whose_own_loop_stays_blocked_ends():
    ended = program("""
rowbell.runner.STALL_SECONDS = rowbell.runner.ABORT_SECONDS = rowbell.process.EXIT_SECONDS = 1
async def handle(job): time.sleep(3600)
asyncio.run(rowbell.Worker("w", {"*": handle}, timeout=1).async_run(""))""")
    assert ended.returncode == 1 and "blocks the event loop" in ended.stderr


def test_urls_of_sqlalchemy_are_read_and_no_error_quotes_one():
    text = "postgresql+asyncpg://u:p%40@h/d?ssl=require&prepared_statement_cache_size=0"
    for url in text, sqlalchemy.engine.make_url(text):
        assert urls.settings_of(url) == {"user": "u", "password": "p@", "host": "h", "dbname": "d", "sslmode": "require"}
    for url in ["postgres://u:a@Hidden@h/d", "postgres://u:a@Hidden/b@h/d", "postgres://u:%Hidden@h", "mysql://u:Hidden@h",
                "password=a Hidden", " postgres://u:Hidden@h?a=b", "postgres://h?password=a&Hidden", "host=h;password=Hidden",
                "user=u;password=Hidden", b"Hidden"]:
        with pytest.raises(psycopg.ProgrammingError) as raised:
            urls.settings_of(url)
        assert "Hidden" not in "".join(traceback.format_exception(raised.value)) and not raised.value.__context__


def test_a_refusal_is_reported_before_run_ends():
    ended, was_late = threading.Event(), []
    worker = rowbell.Worker("w", {"mail": print}, lease=3, on_error=lambda *_: was_late.append(ended.wait(2)))
    with pytest.raises(urls.InvalidUrl):
        worker.run("jdbc:postgresql://h/d")
    ended.set()
    until(lambda: was_late)
    assert was_late == [False]


def test_urls_of_prisma_are_read_unless_a_parameter_changes_their_meaning():
    for query in "schema=public", "pgbouncer=true&connection_limit=1&pool_timeout=0&max_idle_connection_lifetime=9&":
        settings = urls.settings_of(f"postgresql://u:a?pool=1&b@h/d?{query}")
        assert settings == {"user": "u", "password": "a?pool=1&b", "host": "h", "dbname": "d"}
    assert urls.settings_of("postgres://h?pool=5&sslmode=require&schema=public") == {"host": "h", "sslmode": "require"}
    assert urls.settings_of("postgres://h?sslrootcert=ca.pem")["sslmode"] == "require"
    for query in "schema=publications", "schema=public&sslaccept=strict", "sslcert=ca.pem":
        with pytest.raises(urls.InvalidUrl):
            urls.settings_of(f"postgresql://h/d?{query}")


def test_the_tls_settings_of_node_postgres_are_read(monkeypatch):
    for query in "sslmode=no-verify", "uselibpqcompat=true&sslmode=require&single_use_connections=true":
        assert urls.settings_of(f"postgres://h?{query}") == {"host": "h", "sslmode": "require"}
    monkeypatch.setenv("PGSSLMODE", "no-verify")
    assert urls.settings_of("postgres://h")["sslmode"] == "require"
    assert urls.settings_of("postgres://h?sslmode=verify-full")["sslmode"] == "verify-full"


def test_the_statements_that_end_a_transaction_are_found():
    for ending, texts in json.loads((Path(__file__).parent / "../schema/workers/endings.json").read_text()).items():
        assert [text for text in texts if (sql_text.ending_in(text) or "none") != ending] == []
