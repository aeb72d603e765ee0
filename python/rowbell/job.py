"""A job as its handler sees it, and as the worker does."""

import asyncio
import json
import math
import threading
from collections.abc import AsyncIterator, Awaitable, Coroutine, Iterator
from concurrent.futures import Future
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import cached_property
from typing import Any, Literal

from . import sessions
from .connections import COMMIT, Pool
from .cutter import Cutter, refuse_if_cut
from .errors import Aborted
from .guard import ROLLED_BACK, guarding
from .layers import Layers
from .rehearsal import CHECK_DEFERRED, Rehearsal

AbortCause = Literal["lease", "timeout", "stop"]

# Django and SQLAlchemy send BEGIN only with the first statement. This one still allows SET TRANSACTION after it.
NO_LIMITS = ["show transaction_isolation"]

current_task: ContextVar[Task] = ContextVar("rowbell_task")  # in an async handler


def _refuse_event_loop() -> None:
    with suppress(RuntimeError):
        asyncio.get_running_loop()
        raise TypeError("rowbell: job.transaction would block all async handlers; use job.async_transaction")


class Task:
    """The worker's side of a job, from its fetch until its handler ends. Times are those of time.monotonic."""

    def __init__(
        self, row: sessions.Row, lease_end: float, db: Any, limits: list[str], rehearsal: Rehearsal | None = None
    ) -> None:
        self.token: str = row[0]
        self.alone = bool(row[7])  # it may have crashed earlier workers
        self.traceparent: str | None = row[11] if len(row) > 11 else None  # the writer's
        self.fetches_at_end = True  # its end may unblock another job, or the worker may not hear of new ones
        self.gathers = False  # see Runner.rests_until
        self.lease_end = lease_end  # never later than in the database
        self.deadline = math.inf
        self.db = db  # for a transaction that names no connection: a Pool, or a connection
        self.limits = limits or NO_LIMITS  # the first statements of its transaction
        self.rehearsal = rehearsal  # in run_jobs
        self.cutter = Cutter()
        self.abandon_at = math.inf  # finite once its time or its lease is over
        self.aborted_by: AbortCause | None = None
        self.abort_reason: Aborted | None = None
        self.coroutine: asyncio.Task[Any] | None = None
        self.awaits_loop = False  # the event loop has yet to start it, or to cancel it
        self.calls_in_threads: set[Future[Any]] = set()
        self.transaction_is_open = False
        self.transaction_error: BaseException | None = None  # of the last one; the job is not done without it
        self.completing = False  # its transaction has locked the job, or has committed
        self.needs_release = False  # see schema/workers/worker_commit.sql
        self.job: Job[Any] = Job(self, *row[1:7])
        self.job.is_last_attempt = row[8]

    def abort(self, by: AbortCause, reason: Aborted) -> None:
        """What a handler does after its commit is not aborted, because no retry would make up for it."""
        if self.aborted_by or self.completing:
            return
        self.abort_reason = reason
        self.aborted_by = by
        self.job.aborted.set()
        if coroutine := self.coroutine:
            self.awaits_loop = True
            with suppress(RuntimeError):  # it has just ended, and its loop with it
                coroutine.get_loop().call_soon_threadsafe(self._cancel, coroutine)

    def _cancel(self, coroutine: asyncio.Task[Any]) -> None:
        self.awaits_loop = False
        coroutine.cancel()

    def raise_if_aborted(self) -> None:
        if self.abort_reason:
            raise self.abort_reason

    async def finish(self, handler: Awaitable[object]) -> BaseException | None:
        """Awaits an async handler. It returns the error, because raising SystemExit would end the whole loop."""
        self.coroutine = asyncio.current_task()
        self.awaits_loop = False
        current_task.set(self)
        try:
            if self.aborted_by and isinstance(handler, Coroutine):
                handler.close()
            self.raise_if_aborted()
            await handler
        except BaseException as error:
            return error
        finally:
            self.coroutine = None
        return None

    @contextmanager
    def noting_transaction(self, db: Any) -> Iterator[None]:
        if self.transaction_is_open or self.completing:
            raise RuntimeError("rowbell: job.transaction completes the job, so it can be used only once")
        self.transaction_is_open = True
        try:
            self.raise_if_aborted()
            refuse_if_cut(db)
            yield
            # psycopg swallows its own exception Rollback.
            self.transaction_error = None if self.completing else RuntimeError(ROLLED_BACK)
        except BaseException as error:
            self.transaction_error, self.completing = error, False
            raise
        finally:
            self.transaction_is_open = False

    def may_nest(self, db: Any) -> bool:
        return bool(self.rehearsal and self.rehearsal.may_nest(db))

    @contextmanager
    def running_block(self, layers: Layers, until_commit: ExitStack | AsyncExitStack, is_ours: bool) -> Iterator[None]:
        """Surrounds the handler's part of its transaction."""
        if not self.rehearsal:
            until_commit.enter_context(self.cutter.holding(layers))
        if is_ours:  # what an aborted handler has started must not write on it after the rollback
            until_commit.callback(lambda: self.cutter.cut() if self.aborted_by else None)
        self.raise_if_aborted()  # it may have waited for a connection
        with guarding(layers):
            yield
            self.raise_if_aborted()  # the block may have left early
        self.completing = True


class Job[Data]:
    """One attempt at an event. `rowbell generate python` writes the types for `Data`."""

    def __init__(
        self, task: Task, id: str, type: str, subject: str, scope: str | None, json: str, attempt: int
    ) -> None:
        self._task = task
        self.id = id
        """The event's id. It is the same in each attempt, so use it as an idempotency key."""
        self.type = type
        self.subject = subject
        self.scope = scope
        self.json = json
        """`data` as text."""
        self.attempt = attempt
        """From 1."""
        self.is_last_attempt = False
        """True if the job has no retries left, so that an error poisons it."""
        self.aborted = threading.Event()
        """Set when the lease cannot be extended, after `timeout`, and when the grace of `stop` is over.

        The job then runs again, whatever the handler returns, unless its transaction has committed.
        """

    def __repr__(self) -> str:
        return f"<Job {self.type} {self.id}>"

    @property
    def timestamp(self) -> datetime:
        milliseconds = int(self.id[:8] + self.id[9:13], 16)  # a UUIDv7 begins with them
        return datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=milliseconds)

    @cached_property
    def data(self) -> Data:
        """A number with a fraction is a Decimal."""
        data: Data = json.loads(self.json, parse_float=Decimal)
        return data

    @contextmanager
    def transaction(self, db: Any = None) -> Iterator[Any]:
        """A transaction that also completes the job, so that its writes commit exactly once. It yields the connection.

        Without `db`, it uses a psycopg connection of the worker, or Django's. A commit inside it is refused.
        If the handler's last transaction has failed, the attempt fails, even if the handler returns.
        """
        task = self._task
        if db is None and not hasattr(task.db, "in_atomic_block"):
            _refuse_event_loop()
        db = task.db if db is None else db
        with (
            task.noting_transaction(db),
            db.connection() if isinstance(db, Pool) else nullcontext(db) as connection,
            ExitStack() as until_commit,
            sessions.transaction(connection, task.may_nest(connection)),
        ):
            sessions.run(connection, task.limits)
            with task.running_block(Layers(connection), until_commit, is_ours=isinstance(db, Pool)):
                yield connection
                is_completed = task.completing  # by a serializer
            if not is_completed:
                [(task.needs_release,)] = sessions.execute(connection, COMMIT, token=task.token)
            if task.rehearsal:
                sessions.run(connection, CHECK_DEFERRED)

    @asynccontextmanager
    async def async_transaction(self, db: Any = None) -> AsyncIterator[Any]:
        """The same as `transaction`, for an async connection."""
        task = self._task
        db = task.db if db is None else db
        with task.noting_transaction(db):
            async with (
                db.async_connection() if isinstance(db, Pool) else nullcontext(db) as connection,
                AsyncExitStack() as until_commit,
                sessions.async_transaction(connection, task.may_nest(connection)),
            ):
                await sessions.async_run(connection, task.limits)
                with task.running_block(Layers(connection), until_commit, is_ours=isinstance(db, Pool)):
                    yield connection
                [(task.needs_release,)] = await sessions.async_execute(connection, COMMIT, token=task.token)
                if task.rehearsal:
                    await sessions.async_run(connection, CHECK_DEFERRED)
