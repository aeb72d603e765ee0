"""Gives the events of a request its actor and its trace, and leaves the view's transactions as they are.

The settings are local to a transaction, so that a pooler passes them to no other client. They are set before each
write, since a savepoint's rollback may have undone them. Under autocommit, each write gets a transaction of its own.
Our statements go directly to the driver, so the view's statement, its cursor and Django's state stay unchanged.
"""

from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import psycopg
from asgiref.sync import iscoroutinefunction, sync_to_async
from django.db import connections
from django.db.backends.signals import connection_created
from django.utils.deprecation import MiddlewareMixin
from django.utils.functional import SimpleLazyObject
from psycopg.pq import TransactionStatus

from ..request_context import GIVEN, settings_of
from ..tracing import present_traceparent
from .statements import needs_context

__all__ = ["ContextMiddleware"]

# A value that the view has set itself, as with rowbell.context, stays.
SET = f"""select set_config(name, value, true) from {GIVEN}
 where coalesce(current_setting(name, true), '') = any (%(ours)s)"""


@dataclass
class _Request:
    settings: Callable[[], dict[str, str]]
    values: set[str] = field(default_factory=set)  # all that it has set
    databases: set[Any] = field(default_factory=set)  # those on which it has set some


_current: ContextVar[_Request | None] = ContextVar("rowbell_request", default=None)


@contextmanager
def _serving(request: _Request | None) -> Iterator[None]:
    token = _current.set(request)
    try:
        yield
    finally:
        _current.reset(token)


def _status(db: Any) -> int:
    """psycopg2 has the same numbers."""
    return int(db.connection.info.transaction_status if db.connection else TransactionStatus.UNKNOWN)


def _send(db: Any, sql: str, parameters: Mapping[str, object] | None = None) -> None:
    """It binds on the client, so it takes several statements, and prepares none."""
    driver = db.connection
    with db.wrap_database_errors, driver.cursor() if _is_psycopg2(db) else psycopg.ClientCursor(driver) as cursor:
        cursor.execute(sql, parameters)


def _is_psycopg2(db: Any) -> bool:
    return not isinstance(db.connection, psycopg.Connection)


@contextmanager
def _own_transaction(db: Any, settings: Mapping[str, object]) -> Iterator[None]:
    """As under autocommit, only an error in the server undoes the write: COMMIT then rolls back."""
    try:
        _send(db, f"begin; {SET}", settings)
        yield
    finally:
        if _status(db) in (TransactionStatus.INTRANS, TransactionStatus.INERROR):
            _send(db, "commit")
        elif _status(db) == TransactionStatus.ACTIVE:
            db.close()  # a signal has interrupted the driver; later writes must not join this transaction


def _each_in_a_transaction(db: Any, settings: Mapping[str, object], rows: Iterable[Any]) -> Generator[Any]:
    for row in rows:
        with _own_transaction(db, settings):
            yield row


def _text_of(sql: Any, db: Any) -> str:
    if isinstance(sql, bytes):
        return sql.decode(errors="replace")
    return str(sql.as_string(db.connection) if hasattr(sql, "as_string") else sql)


def _execute(execute: Callable[..., Any], sql: Any, params: Any, many: bool, context: dict[str, Any]) -> Any:
    """An execute wrapper of Django."""
    request, db = _current.get(), context["connection"]
    if not request or _status(db) not in (TransactionStatus.IDLE, TransactionStatus.INTRANS) or _is_in_pipeline(db):
        return execute(sql, params, many, context)
    autocommits = db.connection.autocommit and _status(db) == TransactionStatus.IDLE
    if not needs_context(_text_of(sql, db), autocommits):
        return execute(sql, params, many, context)

    with _serving(None):  # get_context may run statements itself
        values = request.settings()
    request.values.update(filter(None, values.values()))
    if not request.values:
        return execute(sql, params, many, context)
    settings: dict[str, object] = {**values, "ours": ["", *request.values]}
    if not autocommits:
        request.databases.add(db)
        _send(db, SET, settings)
        return execute(sql, params, many, context)
    if many and (_is_psycopg2(db) or not psycopg.Pipeline.is_supported()):  # these commit each row by itself
        with closing(_each_in_a_transaction(db, settings, params)) as rows:
            return execute(sql, rows, many, context)
    with _own_transaction(db, settings):
        return execute(sql, params, many, context)


def _is_in_pipeline(db: Any) -> bool:
    """There, the driver decides where a transaction ends."""
    return not _is_psycopg2(db) and bool(db.connection.pgconn.pipeline_status)


def _wrap(connection: Any, **_: object) -> None:
    # At the front, because Django's execute_wrapper() removes the last one.
    if connection.vendor == "postgresql" and _execute not in connection.execute_wrappers:
        connection.execute_wrappers.insert(0, _execute)


def _wrap_all() -> None:
    """For the connections that this thread had opened before the middleware was loaded."""
    for db in connections.all():
        _wrap(db)


def _clear(request: _Request) -> None:
    """A transaction can outlast the request, as that of a TestCase does."""
    for db in connections.all():
        if db in request.databases and _status(db) == TransactionStatus.INTRANS:
            _send(db, SET, {**settings_of(None, None), "ours": [*request.values]})


def _loaded(user: Any) -> Any:
    """Loading a user can write, as when it ends an invalid session. That write must not load the user again."""
    with _serving(None):
        bool(user)
    return user._wrapped


class ContextMiddleware(MiddlewareMixin):
    """It follows AuthenticationMiddleware. Subclasses can override the get_ methods, which run before each write."""

    def __init__(self, get_response: Callable[[Any], Any]) -> None:
        super().__init__(get_response)
        self._is_async = iscoroutinefunction(get_response)
        connection_created.connect(_wrap)

    def get_context(self, request: Any) -> Mapping[str, object] | None:
        actor = getattr(getattr(request, "user", None), "pk", None)
        return None if actor is None else {"actor": actor}

    def get_traceparent(self, request: Any) -> str | None:
        traceparent: str | None = present_traceparent() or request.META.get("HTTP_TRACEPARENT")
        return traceparent

    def __call__(self, request: Any) -> Any:
        is_lazy = type(getattr(request, "user", None)) is SimpleLazyObject
        if is_lazy:
            request.user = SimpleLazyObject(partial(_loaded, request.user))
        state = _Request(lambda: settings_of(self.get_context(request), self.get_traceparent(request)))
        return self._async_respond(request, state) if self._is_async else self._respond(request, state)

    def _respond(self, request: Any, state: _Request) -> Any:
        _wrap_all()
        try:
            with _serving(state):
                return self.get_response(request)
        finally:
            _clear(state)

    async def _async_respond(self, request: Any, state: _Request) -> Any:
        await sync_to_async(_wrap_all)()
        try:
            with _serving(state):
                return await self.get_response(request)
        finally:
            if state.databases:
                await sync_to_async(_clear)(state)
