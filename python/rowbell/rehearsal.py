"""Makes a handler behave inside a test's transaction as it does in a worker, where it begins outside of any."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import psycopg

from .errors import log
from .layers import Layers, unwrapped

# What a commit would check. The rollback makes the constraints deferred again.
CHECK_DEFERRED = ["savepoint rowbell_check", "set constraints all immediate", "rollback to rowbell_check"]


def _innermost_block(db: Any) -> object:
    """A value that changes while a further transaction block is open."""
    if hasattr(db, "in_atomic_block"):
        return db.in_atomic_block, len(db.savepoint_ids)
    if hasattr(db, "get_nested_transaction"):
        return db.get_nested_transaction() or db.get_transaction()
    return getattr(db, "_num_transactions", None)


class Rehearsal:
    """One run of a handler, on the test's connection."""

    def __init__(self, layers: Layers) -> None:
        self.layers = layers
        self.blocks = {db: _innermost_block(db) for db in (layers.db, layers.connection, layers.driver)}
        self.begun: list[object] = []  # the transactions of Sessions that the handler has begun, or would in a worker

    def default_db(self, db: Any) -> Any:
        """A worker's job.transaction() yields a connection of psycopg or Django, and never a Session."""
        is_psycopg = isinstance(self.layers.driver, psycopg.Connection | psycopg.AsyncConnection)
        return self.layers.driver if is_psycopg and self.layers.library == "sqlalchemy" else db

    def may_nest(self, db: Any) -> bool:
        """True if the open transaction of `db` is the test's, and not one that the handler has begun."""
        db = unwrapped(db)
        block = _innermost_block(db)
        return block not in self.begun and (block == self.blocks[db] if db in self.blocks else hasattr(db, "flush"))

    @contextmanager
    def running(self) -> Iterator[None]:
        with ExitStack() as hooks:
            if self.layers.library == "django":
                hooks.callback(self._run_on_commit, len(self.layers.db.run_on_commit))
            elif self.layers.library == "sqlalchemy":
                from sqlalchemy import event, orm

                for name, listener in (
                    ("after_transaction_create", lambda _, transaction: self.begun.append(transaction)),
                    ("do_orm_execute", lambda query: self.begun.append(_innermost_block(query.session))),
                ):
                    event.listen(orm.Session, name, listener)
                    hooks.callback(event.remove, orm.Session, name, listener)
            yield

    def _run_on_commit(self, first: int) -> None:
        """Runs the callbacks that the handler has registered, and leaves those of the test."""
        db = self.layers.db
        while len(db.run_on_commit) > first:
            _, callback, *robust = db.run_on_commit.pop(first)
            try:
                callback()
            except Exception:
                if not any(robust):
                    raise
                log.exception("rowbell: a robust on_commit callback failed")
