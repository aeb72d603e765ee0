"""What lies below a connection of the application: the object of its library, the driver, and the socket."""

import math
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from psycopg import AsyncConnection
from psycopg.pq import TransactionStatus

from .sessions import _connection_of, _library_of


def unwrapped(db: Any) -> Any:
    """The object behind a proxy of Django, or behind an async Session or Connection of SQLAlchemy."""
    if hasattr(db, "in_atomic_block"):
        from django.db import connections

        return connections[db.alias]
    return getattr(db, "sync_session", None) or getattr(db, "sync_connection", None) or db


def is_read_only(driver: Any) -> bool:
    """True for a session of psycopg that began on a standby, or while the database was read-only. It stays so."""
    if not hasattr(driver, "pgconn") or driver.closed:
        return False
    return "on" in map(driver.info.parameter_status, ("default_transaction_read_only", "in_hot_standby"))


@contextmanager
def replacing(target: Any, name: str, value: object) -> Iterator[None]:
    """Replaces an attribute of this one object. Its class stays as it is."""
    former = vars(target).get(name)
    setattr(target, name, value)
    try:
        yield
    finally:
        if former is None:
            delattr(target, name)
        else:
            setattr(target, name, former)


class Layers:
    """`db` must be connected. So nothing here waits for the server, and async code may use it."""

    def __init__(self, db: Any) -> None:
        self.db = self.connection = self.driver = unwrapped(db)
        self.library = _library_of(self.db, is_async=isinstance(db, AsyncConnection))
        if self.library == "django":
            self.driver = self.db.connection
        elif self.library == "sqlalchemy":
            self.connection = _connection_of(self.db)
            self.driver = self.connection.connection.driver_connection

    def fileno(self) -> int | None:
        """The socket of psycopg, psycopg2 or asyncpg."""
        transport = getattr(self.driver, "_transport", None)
        source = transport.get_extra_info("socket") if transport else self.driver
        return source.fileno() if hasattr(source, "fileno") else None

    def pool(self) -> tuple[object, float]:
        """The pool of SQLAlchemy or Django, and how many connections it can have."""
        if self.library == "sqlalchemy":
            pool = self.connection.engine.pool
            overflow = getattr(pool, "_max_overflow", -1)
            return pool, pool.size() + overflow if overflow >= 0 else math.inf
        pool = getattr(self.db, "pool", None)
        return pool, getattr(pool, "max_size", math.inf)

    def transaction_has_ended(self) -> bool:
        """False if it has only failed, or its connection is lost."""
        if hasattr(self.driver, "is_in_transaction"):
            return not self.driver.is_closed() and not self.driver.is_in_transaction()
        return hasattr(self.driver, "info") and self.driver.info.transaction_status == TransactionStatus.IDLE
