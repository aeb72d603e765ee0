"""Keeps a handler from ending its job's transaction.

A commit or a rollback dooms the transaction, so no later statement can run outside of it. Each of them also
raises an error. SQLAlchemy's rollback() raises none, because it often stands before a `raise` that must not be hidden.
"""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import cache, partial
from typing import Any

from psycopg import sql

from .errors import PermanentError
from .layers import Layers, replacing
from .sql_text import Ending, ending_in

COMMIT_REFUSED = (
    "rowbell: a commit inside job.transaction is refused, because the block commits together with the job. "
    "Remove the commit, or use a savepoint or SQLAlchemy's flush()"
)
ROLLED_BACK = "rowbell: job.transaction rolled back"
ESCAPED = (
    "rowbell: the handler has ended job.transaction by itself, so its writes may be committed. "
    "The job is poisoned, because a retry would repeat them"
)


@cache
def _guarded_cursor(base: Any) -> Any:
    """A class of psycopg's cursors, plain or async, that asks the guard of its connection."""

    def execute(self: Any, query: Any, *args: Any, **kwargs: Any) -> Any:
        if guard := getattr(self.connection, "rowbell_guard", None):
            guard.check(query)
        return base.execute(self, query, *args, **kwargs)

    return type(base.__name__, (base,), {"execute": execute})


class _Guard:
    def __init__(self, layers: Layers) -> None:
        self.layers = layers
        self.doom: Exception | None = None
        self.is_rolled_back = False  # by SQLAlchemy, which may have returned the connection to its pool

    def refuse(self, ending: Ending) -> None:
        self.doom = self.doom or RuntimeError(COMMIT_REFUSED if ending == "commit" else ROLLED_BACK)
        if ending == "commit":
            raise self.doom

    def note_escape(self) -> None:
        """The transaction may have ended past our hooks, as by the driver below SQLAlchemy."""
        if not self.is_rolled_back and self.layers.transaction_has_ended():
            self.doom = PermanentError(ESCAPED)

    def raise_if_doomed(self) -> None:
        self.note_escape()
        if self.doom:
            raise self.doom

    def check(self, query: Any) -> None:
        text = query.as_string(self.layers.driver) if isinstance(query, sql.Composable) else query
        text = text.decode(errors="replace") if isinstance(text, bytes) else str(text)
        if ending := ending_in(text):
            self.refuse(ending)
        if not text.startswith(("ROLLBACK TO", "RELEASE")):  # a library leaves its savepoint
            self.raise_if_doomed()

    # psycopg and Django refuse their methods commit and rollback inside a block by themselves.

    def hook_psycopg(self, hooks: ExitStack) -> None:
        db = self.layers.db
        hooks.enter_context(replacing(db, "rowbell_guard", self))
        hooks.enter_context(replacing(db, "cursor_factory", _guarded_cursor(db.cursor_factory)))

    def hook_django(self, hooks: ExitStack) -> None:
        def wrapper(execute: Any, query: Any, *rest: Any) -> Any:
            self.check(query)
            return execute(query, *rest)

        hooks.enter_context(self.layers.db.execute_wrapper(wrapper))

    def hook_sqlalchemy(self, hooks: ExitStack) -> None:
        """The methods are replaced so that a test's transaction survives. The events catch the other ways."""
        from sqlalchemy import event

        def before(_connection: Any, _cursor: Any, query: str, *_: Any) -> None:
            self.check(query)

        def on_rollback(_connection: Any) -> None:
            self.note_escape()
            self.is_rolled_back = True
            self.doom = self.doom or RuntimeError(ROLLED_BACK)

        def on_commit(connection: Any) -> None:
            self.doom = self.doom or RuntimeError(COMMIT_REFUSED)
            on_rollback(connection)
            connection.connection.rollback()  # after an error in this event, SQLAlchemy does not
            raise self.doom

        connection = self.layers.connection
        for name, listener in ("before_cursor_execute", before), ("rollback", on_rollback), ("commit", on_commit):
            event.listen(connection, name, listener)
            hooks.callback(event.remove, connection, name, listener)
        for db in {self.layers.db, connection}:
            for ending in "commit", "rollback":
                hooks.enter_context(replacing(db, ending, partial(self.refuse, ending)))


@contextmanager
def guarding(layers: Layers) -> Iterator[None]:
    guard = _Guard(layers)
    with ExitStack() as hooks:
        hook = {"psycopg": guard.hook_psycopg, "django": guard.hook_django, "sqlalchemy": guard.hook_sqlalchemy}
        hook[layers.library](hooks)
        try:
            yield
        except Exception as error:
            guard.note_escape()
            if isinstance(guard.doom, PermanentError) and not isinstance(error, PermanentError):
                raise guard.doom from error
            raise
    guard.raise_if_doomed()
