"""The two ways in which a library drops the writes of a block without an error.

- A statement has failed, and the application has caught the error. The end of the block then rolls back.
- The library had begun a transaction by itself, for an earlier read. The block is then a savepoint, and closing the
  connection rolls it back.
"""

import warnings
import weakref
from collections.abc import Callable
from functools import cache
from typing import Any

import psycopg
from psycopg.pq import TransactionStatus

from . import sessions

Place = tuple[str, int]  # the file and line of a block

ROLLED_BACK = (
    "rowbell: all writes of this context block are rolled back, as after a database error that was caught inside it. "
    "Put a savepoint around a statement that may fail"
)
UNCOMMITTED = (
    "rowbell: the writes of this context block are lost. A transaction was open before the block, perhaps from a read, "
    "and was closed without a commit. Call commit() after the block"
)
HAS_WRITTEN = "select pg_current_xact_id_if_assigned() is not null"
OPEN = (TransactionStatus.INTRANS, TransactionStatus.INERROR)


class UncommittedWarning(RuntimeWarning):
    """The writes of a context block were lost, because the transaction around it was closed without a commit."""


def raise_if_failed(db: Any) -> None:
    """Call it as the last step of a block. For SQLAlchemy, `db` is never the async one."""
    if isinstance(db, psycopg.BaseConnection):
        if db.info.transaction_status in (TransactionStatus.INERROR, TransactionStatus.UNKNOWN):
            raise RuntimeError(ROLLED_BACK)
    elif hasattr(db, "in_atomic_block"):
        from django.db.transaction import TransactionManagementError

        if db.needs_rollback or db.connection.info.transaction_status not in (
            TransactionStatus.IDLE,
            TransactionStatus.INTRANS,
        ):
            raise TransactionManagementError(f"{ROLLED_BACK}. For whole requests, use Rowbell's ContextMiddleware")
    elif db.in_transaction():  # otherwise the application has called commit() or rollback()
        if getattr(db, "is_active", False):
            db.flush()  # its errors keep their class
        try:
            sessions.execute(db, "select 1")  # not every driver tells the state of its transaction
        except Exception as error:
            raise RuntimeError(ROLLED_BACK) from error


def committer(db: Any) -> Any:
    """A Session that has joined the transaction of a Connection leaves the commit to that Connection."""
    bind = getattr(db, "bind", None)
    return bind if hasattr(bind, "in_transaction") and not db.in_transaction() else db


def awaits_commit(db: Any) -> bool:
    """True if a transaction is open that the library may have begun by itself."""
    if isinstance(db, psycopg.BaseConnection):
        return db.info.transaction_status in OPEN and not db.autocommit and not getattr(db, "_num_transactions", 0)
    if hasattr(db, "in_atomic_block"):
        return not db.get_autocommit() and not (db.in_atomic_block and db.commit_on_exit)
    origin = getattr(db.get_transaction(), "origin", None)  # only a Session tells it
    return bool(db.in_transaction()) and (origin is None or origin.name == "AUTOBEGIN")


class _Watch:
    """Follows one connection. It has no reference to it, so that it also notices one that is never closed."""

    def __init__(self, db: Any) -> None:
        self.place: Place | None = None  # of a block whose writes await a commit
        self.pgconn = getattr(db, "pgconn", None)  # shows a COMMIT that was sent as SQL
        weakref.finalize(db, self.warn)
        if hasattr(db, "flush"):
            self._listen_to_session(db)

    def _listen_to_session(self, db: Any) -> None:
        from sqlalchemy.event import listen

        for event in "after_commit", "after_rollback":
            listen(db, event, lambda session: None if session.in_nested_transaction() else self.settle())
        listen(db, "after_transaction_end", lambda _, transaction: None if transaction.parent else self.warn())

    def settle(self) -> None:
        self.place = None

    def warn(self) -> None:
        place, self.place = self.place, None
        if place and (not self.pgconn or self.pgconn.transaction_status != TransactionStatus.IDLE):
            warnings.warn_explicit(UNCOMMITTED, UncommittedWarning, *place)


_watches: weakref.WeakKeyDictionary[Any, _Watch] = weakref.WeakKeyDictionary()


def _hooked(method: Callable[..., Any], hook: Callable[[_Watch], None]) -> Callable[..., Any]:
    """The method still runs if a filter turns our warning into an error."""

    def hooked(self: Any, *args: Any, **kwargs: Any) -> Any:
        is_transaction = hasattr(self, "is_active")  # of SQLAlchemy
        try:
            if watch := _watches.get(self.connection if is_transaction else self):
                hook(watch)
        finally:
            result = method(self, *args, **kwargs)
        return result

    return hooked


@cache
def _watched_class(base: type) -> type:
    """For methods that have no event. A hook in the instance would refer to it, and so keep a forgotten one open."""
    hooks = {"commit": _Watch.settle, "rollback": _Watch.settle, "close": _Watch.warn}
    methods = {name: _hooked(getattr(base, name), hook) for name, hook in hooks.items()}
    members = {**methods, "__slots__": (), "__module__": base.__module__, "_rowbell_watched": True}
    return type(base.__name__, (base,), members)


def warn_unless_committed(db: Any, place: Place) -> None:
    """Warns later if the open transaction ends without commit() or rollback()."""
    if hasattr(db, "in_atomic_block"):
        from django.db import connections

        db = connections[db.alias]  # django.db.connection is a proxy
    if db not in _watches:
        _watches[db] = _Watch(db)
    _watches[db].place = place
    if not hasattr(db, "flush"):
        # A Session ends its Connection's transaction directly, and the Connection reports that close as a rollback.
        target = db.get_transaction() if hasattr(db, "begin_nested") else db
        if not hasattr(target, "_rowbell_watched"):
            target.__class__ = _watched_class(target.__class__)
