"""Transactions and statements on a connection of the application, which is called `db` everywhere.

It is a connection of psycopg 3, a connection of Django, or a Session or Connection of SQLAlchemy. Those of psycopg and
SQLAlchemy may be async. Statements name their parameters as %(name)s.
"""

import re
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from typing import Any

import psycopg
from psycopg.pq import TransactionStatus
from psycopg.rows import tuple_row

Row = tuple[Any, ...]


def _library_of(db: Any, is_async: bool) -> str:
    if isinstance(db, psycopg.Connection | psycopg.AsyncConnection):
        library, db_is_async = "psycopg", isinstance(db, psycopg.AsyncConnection)
    elif hasattr(db, "in_atomic_block"):
        library, db_is_async = "django", False
    elif hasattr(db, "begin_nested") and hasattr(db, "in_transaction"):
        library, db_is_async = "sqlalchemy", hasattr(db, "run_sync")
    else:
        raise TypeError(
            "rowbell: expected a connection of psycopg 3 or Django, or a Session or Connection of SQLAlchemy, "
            f"not {type(db).__module__}.{type(db).__name__}"
        )
    if db_is_async and not is_async:
        raise TypeError("rowbell: this connection is async; use async_transaction, async_context or async_run_jobs")
    if is_async and not db_is_async:
        raise TypeError("rowbell: this connection is not async; use transaction, context or run_jobs, outside the loop")
    return library


def _begin(db: Any, library: str, may_nest: bool) -> Any:
    """Returns the library's own context manager for a transaction, or for a savepoint if one is open."""
    if library == "psycopg":
        is_open = db.info.transaction_status in (TransactionStatus.INTRANS, TransactionStatus.INERROR)
        begin = db.transaction
    elif library == "django":
        from django.db.transaction import atomic

        is_open = not db.get_autocommit()
        begin = lambda: atomic(db.alias)  # noqa: E731
    else:
        is_open = db.in_transaction()
        begin = db.begin_nested if is_open else db.begin
    if is_open and not may_nest:
        raise RuntimeError(
            "rowbell: job.transaction must commit, but this connection is in a transaction already. "
            "Remove the block around it, such as atomic(), and move earlier queries into it"
        )
    return begin()


def autocommits(db: Any) -> bool:
    """True if each statement commits by itself at present."""
    if isinstance(db, psycopg.Connection | psycopg.AsyncConnection):
        return db.autocommit and db.info.transaction_status == TransactionStatus.IDLE
    return hasattr(db, "in_atomic_block") and bool(db.get_autocommit())


def _connection_of(db: Any) -> Any:
    return db.connection() if hasattr(db, "flush") else db


def _refuse_autocommit(db: Any) -> None:
    """With the isolation level AUTOCOMMIT, begin() of SQLAlchemy does nothing."""
    if _connection_of(db).connection.autocommit:
        raise RuntimeError("rowbell: this needs a transaction, but the connection has the isolation level AUTOCOMMIT")


def _execute_in_sqlalchemy(db: Any, statement: str, parameters: Mapping[str, object]) -> list[Row]:
    from sqlalchemy import text

    if hasattr(db, "flush"):
        db.flush()  # a Session does not do that for a statement in text
    return [tuple(row) for row in db.execute(text(re.sub(r"%\((\w+)\)s", r":\1", statement)), parameters)]


@contextmanager
def transaction(db: Any, may_nest: bool) -> Iterator[None]:
    library = _library_of(db, is_async=False)
    with _begin(db, library, may_nest):
        if library == "sqlalchemy":
            _refuse_autocommit(db)
        yield


@asynccontextmanager
async def async_transaction(db: Any, may_nest: bool) -> AsyncIterator[None]:
    library = _library_of(db, is_async=True)
    async with _begin(db, library, may_nest):
        if library == "sqlalchemy":
            await db.run_sync(_refuse_autocommit)
        yield


def execute(db: Any, statement: str, **parameters: object) -> list[Row]:
    library = _library_of(db, is_async=False)
    if library == "sqlalchemy":
        return _execute_in_sqlalchemy(db, statement, parameters)
    with db.cursor() if library == "django" else psycopg.Cursor(db, row_factory=tuple_row) as cursor:
        cursor.execute(statement, parameters)
        return list(cursor.fetchall())


async def async_execute(db: Any, statement: str, **parameters: object) -> list[Row]:
    if _library_of(db, is_async=True) == "sqlalchemy":
        return list(await db.run_sync(_execute_in_sqlalchemy, statement, parameters))
    async with psycopg.AsyncCursor(db, row_factory=tuple_row) as cursor:
        await cursor.execute(statement, parameters)
        return list(await cursor.fetchall())


def _run_in_sqlalchemy(db: Any, commands: list[str]) -> None:
    for command in commands:
        _connection_of(db).exec_driver_sql(command)


def run(db: Any, commands: list[str]) -> None:
    """Runs statements that have no parameters and no rows."""
    library = _library_of(db, is_async=False)
    if library == "sqlalchemy":
        _run_in_sqlalchemy(db, commands)
    elif library == "psycopg":
        db.execute("; ".join(commands), prepare=False)
    else:
        with db.wrap_database_errors, db.connection.cursor() as cursor:  # assertNumQueries does not count these
            for command in commands:
                cursor.execute(command)


async def async_run(db: Any, commands: list[str]) -> None:
    if _library_of(db, is_async=True) == "sqlalchemy":
        await db.run_sync(_run_in_sqlalchemy, commands)
    else:
        await db.execute("; ".join(commands), prepare=False)
