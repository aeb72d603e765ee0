"""rowbell.context loses no write in silence. package.test.mjs runs it, with test_libraries.py."""
import asyncio
import gc
import warnings
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

import django.db
import psycopg
import pytest
import sqlalchemy.orm
from test_libraries import GREET, LIBRARIES, SQLALCHEMY_URL, URL, async_session, column, each_library, observer

import rowbell
from rowbell import sessions

Connect = Callable[[], Any]
EMAILS = "select email from greetings"


@pytest.fixture(autouse=True)
def warned() -> Iterator[list[warnings.WarningMessage]]:
    observer.execute("delete from greetings")
    with warnings.catch_warnings(record=True) as seen:
        warnings.simplefilter("ignore")
        warnings.simplefilter("always", rowbell.UncommittedWarning)
        yield seen
    django.db.connection.close()


@each_library
def test_a_caught_error_raises_at_the_end_of_its_block_and_spares_the_outer_one(connect: Connect) -> None:
    def fail(db: Any) -> None:
        with pytest.raises(Exception, match="rowbell: all writes"), rowbell.context(db, {}):
            sessions.execute(db, GREET, email="lost")
            with suppress(Exception):
                sessions.execute(db, GREET, email=None)

    with connect() as db:
        fail(db)
        with rowbell.context(db, {}):
            fail(db)
            sessions.execute(db, GREET, email="kept")
    assert column(EMAILS) == ["kept"]


def test_a_block_that_django_has_marked_or_closed_raises() -> None:
    for spoil in lambda: django.db.transaction.set_rollback(True), django.db.connection.close:
        with pytest.raises(django.db.transaction.TransactionManagementError, match="rowbell"), rowbell.context(django.db.connection):
            spoil()


def test_a_failed_flush_raises_and_a_commit_inside_the_block_works() -> None:
    class Greeting(sqlalchemy.orm.declarative_base()):
        __tablename__, email = "greetings", sqlalchemy.Column("missing", sqlalchemy.Text, primary_key=True)

    with LIBRARIES["session"]() as db:
        with pytest.raises(sqlalchemy.exc.ProgrammingError), rowbell.context(db):
            db.add(Greeting(email="a"))
        with pytest.raises(RuntimeError, match="rowbell: all writes"), rowbell.context(db), suppress(sqlalchemy.exc.ProgrammingError):
            db.add(Greeting(email="a"))
            db.flush()
        for _ in "as a transaction", "as a savepoint":
            with rowbell.context(db):
                sessions.execute(db, GREET, email="kept")
                db.commit()
            column("select 1", db)
    assert column(EMAILS) == ["kept", "kept"]


def django_without_autocommit() -> Any:
    django.db.connection.set_autocommit(False)
    return django.db.connection


BEGIN_BY_THEMSELVES = [lambda: psycopg.connect(URL), LIBRARIES["session"], LIBRARIES["connection"], django_without_autocommit]


def read_and_write(db: Any) -> None:
    column("select 1", db)
    with rowbell.context(db, {}):
        sessions.execute(db, GREET, email="a")
    with rowbell.context(db, {}):
        pass


@pytest.mark.parametrize("connect", BEGIN_BY_THEMSELVES)
@pytest.mark.parametrize("end", ["commit", "rollback", "close"])
def test_after_a_read_only_closing_without_a_decision_warns(connect: Connect, end: str, warned: list[Any]) -> None:
    db = connect()
    read_and_write(db)
    getattr(db, end)()
    if end != "close":
        column("select 1", db)
        with rowbell.context(db, {}):  # without a write, it has nothing to lose
            pass
        db.close()
    assert [warning.filename for warning in warned] == [__file__] * (end == "close")
    assert column(EMAILS) == ["a"] * (end == "commit")


@pytest.mark.parametrize("connect", BEGIN_BY_THEMSELVES[:3])
def test_a_forgotten_connection_warns(connect: Connect, warned: list[Any]) -> None:
    read_and_write(connect())
    gc.collect()
    assert len(warned) == 1


@pytest.mark.parametrize("end", ["commit", "rollback", "close"])
def test_a_session_and_its_connection_warn_for_each_other(end: str, warned: list[Any]) -> None:
    with LIBRARIES["session"]() as session:
        read_and_write(session.connection())
        getattr(session, end)()
    with LIBRARIES["connection"]() as connection:
        column("select 1", connection)
        with sqlalchemy.orm.Session(connection) as session, rowbell.context(session):
            sessions.execute(session, GREET, email="a")
        getattr(connection, end)()
    assert (len(warned), len(column(EMAILS))) == (2 * (end == "close"), 2 * (end == "commit"))


def test_a_watched_connection_commits_through_its_last_reference(warned: list[Any]) -> None:
    held = [psycopg.connect(URL)]
    read_and_write(held[0])
    held.pop().commit()
    assert (warned, column(EMAILS)) == ([], ["a"])


async def async_connect(library: str) -> Any:
    if library == "psycopg":
        return await psycopg.AsyncConnection.connect(URL)
    from sqlalchemy.ext.asyncio import create_async_engine
    return async_session() if library == "session" else await create_async_engine(SQLALCHEMY_URL, poolclass=sqlalchemy.NullPool).connect()


@pytest.mark.parametrize("library", ["psycopg", "session", "connection"])
def test_async_blocks_raise_and_warn(library: str, warned: list[Any]) -> None:
    async def main() -> None:
        for end in "commit", "close":
            db = await async_connect(library)
            with pytest.raises(RuntimeError, match="rowbell: all writes"):
                async with rowbell.async_context(db):
                    with suppress(Exception):
                        await sessions.async_execute(db, GREET, email=None)
            await sessions.async_execute(db, "select 1")
            async with rowbell.async_context(db):
                await sessions.async_execute(db, GREET, email=end)
            await getattr(db, end)()
            await db.close()

    asyncio.run(main())
    assert ([warning.filename for warning in warned], column(EMAILS)) == ([__file__], ["commit"])
