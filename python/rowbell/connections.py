"""The connections that a worker opens, and its statements.

One connection is the worker's own, so that busy handlers cannot keep it from extending leases. The others are for the
transactions of handlers. A transaction pooler may send each statement to another session, so only a session that
is certainly the worker's alone prepares them.
"""

import math
import re
import selectors
import socket
import time
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, nullcontext, suppress
from typing import Any, NamedTuple

import psycopg
from psycopg import pq, sql
from psycopg.conninfo import make_conninfo

from .layers import is_read_only
from .sessions import Row
from .urls import Url, settings_of

SERVER_IS_FULL = re.compile("too many (clients|connections)|connection slots|no more connections")

ANSWER_SECONDS = 15  # then the connection counts as dead
DEFAULTS = {"connect_timeout": ANSWER_SECONDS, "keepalives_idle": 2, "fallback_application_name": "rowbell worker"}

# The server gives up before we do. Otherwise a fetch that waited for a lock would lease jobs to nobody.
SET_UP = f"set statement_timeout = '{ANSWER_SECONDS - 5} s'; set default_transaction_isolation = 'read committed'"
# Without this, a server that runs a statement or waits for a lock does not notice that its client has gone.
CHECK_CLIENT = "set local client_connection_check_interval = 250"
SERVER = """select pg_backend_pid(), version() ~ 'linux' or version() ~ 'darwin|bsd'
                                 and current_setting('server_version_num')::int >= 150000,
       current_setting('idle_in_transaction_session_timeout') <> '0',
       current_setting('default_transaction_isolation') ~ 'repeatable|serial'"""
# As text, because drivers differ in how they parse uuid and jsonb.
NEXT = """select token::text, id::text, type, subject, scope, data::text, attempt, alone, is_last_attempt, has_more,
         subscription_id
    from rowbell.worker_round(%(subscription)s, cast(cast(%(done)s as text) as uuid[]), %(most)s,
                              make_interval(secs => %(lease)s))"""
TRACED_NEXT = NEXT.replace(
    "subscription_id", "subscription_id, case when token is not null then rowbell.worker_traceparent(token) end"
)
FAIL = "select rowbell.worker_fail(cast(%(token)s as uuid), %(error)s, make_interval(secs => %(delay)s), %(final)s)"
FAIL_ALL = """select rowbell.worker_fail(f.token, f.error, make_interval(secs => f.delay), f.final)
    from unnest(%s::uuid[], %s::text[], %s::float8[], %s::boolean[]) as f (token, error, delay, final)"""
# A stale token raises an error, which undoes the transaction.
COMPLETE_STRICTLY = "select rowbell.worker_complete(array[cast(%(token)s as uuid)])"
# The same for the transaction of a handler. True if the token must be released after the commit.
COMMIT = "select rowbell.worker_commit(cast(%(token)s as uuid))"
RELEASE = "select rowbell.worker_release(array[cast(%(token)s as uuid)])"


class Failure(NamedTuple):
    token: str
    error: str
    delay: float | None
    final: bool


class LoginRefused(psycopg.OperationalError):
    """The server runs, but has refused the worker's first login."""


def _conninfo(url: Url, **forced: str) -> str:
    settings: dict[str, Any] = {**DEFAULTS, **settings_of(url), **forced}
    return make_conninfo(**settings)


def _uuids(tokens: list[str]) -> str:
    return "{" + ",".join(tokens) + "}"


def _readable(files: list[int], seconds: float) -> list[int]:
    with selectors.DefaultSelector() as selector:
        for file in files:
            selector.register(file, selectors.EVENT_READ)
        return [key.fd for key, _ in selector.select(None if seconds == math.inf else seconds)]


class Pool:
    """The connections of job.transaction. There are never more of one kind than handlers have used at once."""

    def __init__(self, url: Url) -> None:
        self.url = url
        self.idle: list[Any] = []
        self.async_idle: list[Any] = []

    @staticmethod
    def _take(idle: list[Any]) -> Any:
        with suppress(IndexError):
            while True:
                db = idle.pop()
                is_idle = db.info.transaction_status == pq.TransactionStatus.IDLE
                if is_idle and not _readable([db.fileno()], 0) and not is_read_only(db):
                    return db
                db.pgconn.finish()  # it broke in its last transaction, or the server has closed it since
        return None

    @contextmanager
    def connection(self) -> Iterator[psycopg.Connection[Any]]:
        db = self._take(self.idle) or psycopg.connect(_conninfo(self.url), autocommit=True, prepare_threshold=None)
        try:
            yield db
        finally:
            self.idle.append(db)

    @asynccontextmanager
    async def async_connection(self) -> AsyncIterator[psycopg.AsyncConnection[Any]]:
        connect = psycopg.AsyncConnection.connect
        db = self._take(self.async_idle) or await connect(_conninfo(self.url), autocommit=True, prepare_threshold=None)
        try:
            yield db
        finally:
            self.async_idle.append(db)

    def close(self) -> None:
        for idle in self.idle, self.async_idle:
            while db := self._take(idle):
                db.pgconn.finish()


class OwnConnection:
    """It opens on demand. One thread uses it, and any other may call cut_if_silent."""

    def __init__(self, url: Url, is_direct: bool, role: str | None = None) -> None:
        self.url = url
        self.is_direct = is_direct
        self.role = role
        self.on_hint: Callable[[bool], None] = lambda is_for_others: None  # there may be new jobs
        self.subscription_id: int | None = None
        self.db: psycopg.Connection[Row] | None = None
        self.socket: socket.socket | None = None  # a second handle of its socket
        self.has_connected = False
        self.listens = False
        self.answer_due = math.inf
        self.can_check_client = False  # it depends on the server's platform
        self.has_idle_limit = False
        self.needs_transactions = False  # its default isolation level is too strict, and is not ours to change

    def _connect(self) -> psycopg.Connection[Row]:
        conninfo = _conninfo(self.url, client_encoding="utf8")
        # libpq gives no SQLSTATE for a failed login. A ping tells it from a server that is down or starting, and the
        # message from one that is full.
        is_up = not self.has_connected and pq.PGconn.ping(conninfo.encode()) == pq.Ping.OK
        try:
            return psycopg.connect(conninfo, autocommit=True, prepare_threshold=None)
        except psycopg.OperationalError as error:
            if is_up and not SERVER_IS_FULL.search(str(error)):
                raise LoginRefused(str(error)) from None
            raise

    def open(self) -> psycopg.Connection[Row]:
        if self.db:
            return self.db
        db = self.db = self._connect()
        self.has_connected = True
        self.socket = socket.fromfd(db.fileno(), socket.AF_INET, socket.SOCK_STREAM)
        db.pgconn.notify_handler = self._notice
        if self.role:
            self._query(sql.SQL("set role {}").format(sql.Identifier(self.role)).as_string(db))
        [(pid, self.can_check_client, self.has_idle_limit, is_strict)] = self._query(SERVER)
        # A pooler announces a process id of its own. There, SET and LISTEN would stay on a session that others may use.
        # A direct URL is trusted only for LISTEN, which changes no query of the application.
        if pid == db.info.backend_pid:
            self._query(f"{SET_UP}; listen rowbell_jobs")
            db.prepare_threshold = 1
        elif self.is_direct:
            self._query("listen rowbell_jobs")
        self.listens = pid == db.info.backend_pid or self.is_direct
        self.needs_transactions = is_strict and pid != db.info.backend_pid
        db.isolation_level = psycopg.IsolationLevel.READ_COMMITTED
        return db

    def close(self) -> None:
        for handle in self.db, self.socket:
            if handle:
                handle.close()
        self.db = self.socket = None
        self.needs_transactions = False

    def transaction_limits(self, timeout: float | None) -> list[str]:
        """The first statements of a job's transaction. The limit of idle time also works if this process is frozen."""
        limits = [CHECK_CLIENT] if self.can_check_client else []
        if timeout and not self.has_idle_limit:
            limits.append(f"set local idle_in_transaction_session_timeout = {round((timeout + 1) * 1000)}")
        return limits

    def cut_if_silent(self) -> None:
        """psycopg has no time limit for an answer. This makes the waiting statement fail."""
        if (handle := self.socket) and time.monotonic() > self.answer_due:
            with suppress(OSError):
                handle.shutdown(socket.SHUT_RDWR)

    def _notice(self, notification: pq.PGnotify) -> None:
        if notification.extra.startswith(b"worker "):
            ids, own = notification.extra.partition(b"/")[2], self.subscription_id
            self.on_hint(bool(ids) and own is not None and b"%d" % own not in ids.split(b","))

    def wait(self, alarm: socket.socket, seconds: float) -> None:
        """Returns after that time, when a notification has come, or when `alarm` is readable."""
        files = [alarm.fileno(), self.db.fileno()] if self.db else [alarm.fileno()]
        readable = _readable(files, seconds)
        if self.db and self.db.fileno() in readable:
            self.db.pgconn.consume_input()
            while notification := self.db.pgconn.notifies():
                self._notice(notification)

    def _query(self, statement: str, parameters: Any = None) -> list[Row]:
        db = self.open()
        self.answer_due = time.monotonic() + ANSWER_SECONDS
        try:
            with db.transaction() if self.needs_transactions else nullcontext():
                cursor = db.execute(statement, parameters)
            return cursor.fetchall() if cursor.description else []
        except psycopg.OperationalError as error:
            if time.monotonic() > self.answer_due:
                raise TimeoutError(f"rowbell: the database did not answer within {ANSWER_SECONDS} s") from error
            raise
        finally:
            self.answer_due = math.inf

    def next(self, subscription: str, done: list[str], most: int, lease: float, traced: bool) -> list[Row]:
        """Completes `done`, and fetches. With `traced`, each row ends with the writer's traceparent."""
        values = {"subscription": subscription, "done": _uuids(done), "most": most, "lease": lease}
        rows = self._query(TRACED_NEXT if traced else NEXT, values)
        self.subscription_id = rows[0][10] if rows else None
        return rows if rows and rows[0][0] else []

    def complete(self, tokens: list[str]) -> None:
        self._query("select rowbell.worker_complete(%s::uuid[], strict => false)", [_uuids(tokens)])

    def release(self, tokens: list[str]) -> None:
        self._query("select rowbell.worker_release(%s::uuid[])", [_uuids(tokens)])

    def extend(self, tokens: list[str], lease: float) -> set[str]:
        """Returns the tokens whose lease is lost."""
        statement = "select unnest(rowbell.worker_extend(%s::uuid[], make_interval(secs => %s)))::text"
        return {token for (token,) in self._query(statement, [_uuids(tokens), lease])}

    def fail(self, failures: list[Failure]) -> None:
        tokens, errors, delays, finals = (list(column) for column in zip(*failures, strict=True))
        try:
            self._query(FAIL_ALL, [tokens, errors, delays, finals])
        except psycopg.errors.UntranslatableCharacter:  # the database's encoding lacks a character
            self._query(
                FAIL_ALL, [tokens, [text.encode("ascii", "replace").decode() for text in errors], delays, finals]
            )
