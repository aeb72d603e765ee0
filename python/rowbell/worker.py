"""A worker: the handlers of one subscription, and the two ways to run them: as a service, and inside a test."""

import asyncio
import inspect
import math
import queue
import re
import threading
from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager, closing, suppress
from dataclasses import KW_ONLY, dataclass, field
from functools import partial
from time import monotonic
from typing import Any

from . import process, sessions, tracing
from .connections import COMPLETE_STRICTLY, FAIL, NEXT, RELEASE, TRACED_NEXT, OwnConnection, Pool
from .errors import DAY, Postpone, check_range, failure_of, log_error, timed_out
from .job import Job, Task
from .layers import Layers
from .loops import Wait, loop_in_thread, wait_on
from .rehearsal import Rehearsal
from .runner import Runner
from .serializer import Load, Serialize, serializing
from .urls import Url

Handler = Callable[[Job[Any]], object]
"""Returning completes the job. Raising makes it follow its retry schedule. It may be an `async def`."""


@dataclass(eq=False)
class Worker:
    """Works on the jobs of a worker subscription. Times are in seconds."""

    subscription: str
    handlers: Mapping[str, Handler] = field(default_factory=dict)
    """A handler for each event type. "*" gets all other types. The decorator `handler` adds more."""
    _: KW_ONLY
    concurrency: int = 1
    """How many handlers run at once."""
    prefetch: int = 0
    """How many more jobs may be leased, and wait here for a handler."""
    lease: float = 60
    """How long the jobs of a dead process stay leased. Leases are extended after a third of it."""
    timeout: float | None = None
    """A handler that takes longer is aborted, its transaction is ended, and its attempt fails."""
    poll: float = 1
    """The time between fetches while the queue is empty and no notification comes."""
    grace: float = 20
    """How long a stop waits for the running handlers, before it aborts them."""
    on_error: Callable[[BaseException, Job[Any] | None], object] | None = None
    """Gets the errors of handlers, with their job, and those of connections. By default they are logged."""

    def __post_init__(self) -> None:
        self._stops: queue.SimpleQueue[float] = queue.SimpleQueue()  # a signal handler may use it, unlike a lock
        self._check()

    def _check(self) -> None:
        if not isinstance(self.subscription, str) or not re.fullmatch(r"[\w.-]+", self.subscription):
            raise TypeError("rowbell: the first argument of Worker must be the name of a worker subscription")
        if not isinstance(self.handlers, Mapping):
            raise TypeError('rowbell: a Worker needs handlers, such as {"user.signed_up": send}')
        for event_type, handler in self.handlers.items():
            if not callable(handler):
                raise TypeError(f"rowbell: the handler for {event_type} is not a function")
            if event_type != "*" and "*" in event_type:
                raise TypeError(f'rowbell: {event_type} is a pattern; name each type, or use "*" for all others')
        check_range("concurrency", self.concurrency, 1, 1000, whole=True)
        check_range("prefetch", self.prefetch, 0, 10_000, whole=True)
        check_range("lease", self.lease, 1, DAY)
        check_range("poll", self.poll, 0.01, DAY)
        check_range("grace", self.grace, 0, DAY)
        if self.timeout is not None:
            check_range("timeout", self.timeout, 0.01, 7 * DAY)
        if self.on_error is not None and (not callable(self.on_error) or inspect.iscoroutinefunction(self.on_error)):
            raise TypeError("rowbell: on_error must be a plain function")

    def handler[Decorated: Handler](self, event_type: str, /, *more_types: str) -> Callable[[Decorated], Decorated]:
        """A decorator that makes a function the handler of these event types. It returns the function unchanged."""
        types = event_type, *more_types
        if not all(isinstance(name, str) and name for name in types):
            raise TypeError('rowbell: the decorator needs event types, as in @worker.handler("user.signed_up")')

        def add(function: Decorated) -> Decorated:
            for name in types:
                if (other := self.handlers.get(name, function)) is not function:
                    raise ValueError(f"rowbell: {name} has a handler already in worker {self.subscription}: {other!r}")
            self.handlers = {**self.handlers, **dict.fromkeys(types, function)}
            self._check()
            return function

        return add

    def serializer(self, tracked_type: str, load: Load, serialize: Serialize) -> None:
        """Handles a tracked type such as order.written, and records order.created, order.updated and order.deleted.

        `load(db, key, tenant)` returns the row if it belongs to the tenant, or else None. `serialize(db, row)` returns
        the body: JSON as str or bytes, or a value for json.dumps. The subscription needs the option `serializer`.
        """
        self.handler(tracked_type)(serializing(load, serialize))

    def _need_handlers(self) -> None:
        if not self.handlers:
            raise ValueError(f"rowbell: worker {self.subscription} has no handlers; import the modules that add them")

    # ---- as a service

    def run(self, url: Url, *, direct_url: Url | None = None) -> None:
        """Works until `stop`, or in the main thread until SIGTERM or SIGINT. A second signal ends the grace.

        `url` may be a function, which is called for each new connection. If it leads to a pooler, the worker's own
        connection needs `direct_url` to get notifications. This raises an error only if the subscription, a right or
        the schema is missing, the URL or the first login is refused, or hung handlers leave no way to go on.
        """
        with self._stopping_on_signals(), loop_in_thread(self.concurrency, self._report) as wait:
            self._serve(url, direct_url, wait)

    async def async_run(self, url: Url, *, direct_url: Url | None = None) -> None:
        """The same as `run`, with the async handlers on the caller's loop. It ends by `stop`, or by cancellation."""
        loop = asyncio.get_running_loop()
        serving = asyncio.create_task(asyncio.to_thread(self._serve, url, direct_url, wait_on(loop), loop))
        try:
            await asyncio.shield(serving)
        except asyncio.CancelledError:
            self.stop()
            await serving
            raise
        except (TypeError, ValueError) as error:  # of the arguments; nobody may ever await this task
            self._report(error)
            raise

    def stop(self, grace: float | None = None) -> None:
        """Makes `run` fetch no more, give back the jobs that have not started, and wait for the others.

        After the grace it aborts them, and waits at most 5 s more. This returns at once, and any thread may call it.
        """
        grace = self.grace if grace is None else grace
        check_range("grace", grace, 0, DAY)
        self._stops.put(monotonic() + grace)

    def _serve(
        self, url: Url, direct_url: Url | None, wait: Wait, loop: asyncio.AbstractEventLoop | None = None
    ) -> None:
        self._need_handlers()
        if not isinstance(url, str) and not callable(url) and not hasattr(url, "render_as_string"):
            raise TypeError(f"rowbell: the URL of the database must be a str or a function, not {type(url).__name__}")
        with closing(Pool(url)) as pool:
            connection = OwnConnection(direct_url or url, is_direct=bool(direct_url))
            Runner(self, connection, pool, partial(self._perform, wait=wait)).run(self._stops, loop)

    def _stopping_on_signals(self) -> AbstractContextManager[None]:
        graces = iter([self.grace])
        return process.stopping_on_signals(lambda: self.stop(next(graces, 0)))

    def _perform(self, task: Task, wait: Wait) -> BaseException | None:
        """Runs the handler of a job, and returns the error of the attempt."""
        return tracing.in_span_of_job(self.subscription, task.job, task.traceparent, partial(self._call, task, wait))

    def _call(self, task: Task, wait: Wait) -> BaseException | None:
        job = task.job
        try:
            handler = self.handlers.get(job.type) or self.handlers.get("*")
            if handler is None:
                raise LookupError(f'rowbell: no handler for type {job.type}; add one, or one for "*"')
            result = handler(job)
            if inspect.isgenerator(result) or inspect.isasyncgen(result):
                raise TypeError(f"rowbell: the handler for {job.type} is a generator, so its code has not run")
            if inspect.isawaitable(result):
                task.awaits_loop = True
                if (error := wait(task.finish(result))) is not None:
                    raise error
            if task.transaction_is_open:
                raise RuntimeError(f"rowbell: the handler for {job.type} has returned before its transaction ended")
        except BaseException as error:
            return error
        return task.transaction_error

    def _report(self, error: BaseException, job: Job[Any] | None = None) -> None:
        try:
            if self.on_error:
                self.on_error(error, job)
            else:
                log_error(f"rowbell worker {self.subscription}" + (f", {job.type} {job.id}" if job else ""), error)
        except BaseException as failure:
            failure.__context__ = failure.__context__ or error
            log_error("rowbell: on_error failed", failure)

    # ---- inside a test

    def run_jobs(self, db: Any, *, committed: bool = False, database: str | None = None) -> list[Job[Any]]:
        """For tests: makes the jobs for the events of the open transaction of `db`, runs them, and returns them.

        The handlers run one at a time, also for the events that they cause, and `job.transaction()` is a savepoint on
        `db`. A handler's error is raised here. With `committed`, or under autocommit, it also takes committed events.
        `database` is the database's name, if that lacks the word test.
        """
        return self._run_jobs(db, committed, database, partial(sessions.execute, db), asyncio.run)

    async def async_run_jobs(self, db: Any, *, committed: bool = False, database: str | None = None) -> list[Job[Any]]:
        """The same as `run_jobs`, for an async connection."""
        wait = wait_on(asyncio.get_running_loop())

        def execute(statement: str, **parameters: object) -> Any:
            return wait(sessions.async_execute(db, statement, **parameters))

        return await asyncio.to_thread(self._run_jobs, db, committed, database, execute, wait)

    def _perform_in_time(self, task: Task, wait: Wait) -> BaseException | None:
        timer = threading.Timer(self.timeout or 0, task.abort, ["timeout", timed_out(self.timeout)])
        if self.timeout:
            timer.start()
        error = self._perform(task, wait)
        timer.cancel()
        return task.abort_reason or error

    def _run_jobs(
        self, db: Any, committed: bool, database: str | None, execute: Callable[..., list[sessions.Row]], wait: Wait
    ) -> list[Job[Any]]:
        self._need_handlers()
        jobs: list[Job[Any]] = []
        committed = committed or sessions.autocommits(db)
        while True:
            execute("select rowbell.make_jobs(%(database)s, %(committed)s)", database=database, committed=committed)
            fetch = TRACED_NEXT if tracing.is_on() else NEXT
            rows = execute(fetch, subscription=self.subscription, done="{}", most=1, lease=DAY)
            if not rows or rows[0][0] is None:
                return jobs
            rehearsal = Rehearsal(Layers(db))
            task = Task(rows[0], math.inf, rehearsal.default_db(db), [], rehearsal)
            jobs.append(task.job)
            with rehearsal.running():
                error = self._perform_in_time(task, wait)
            if error is None:
                if not task.completing:
                    execute(COMPLETE_STRICTLY, token=task.token)
                elif task.needs_release:
                    execute(RELEASE, token=task.token)
            elif isinstance(error, Postpone) and not task.completing:
                execute(FAIL, **failure_of(task.token, error)._asdict())
            else:
                with suppress(Exception):  # the handler may have broken the test's transaction
                    execute(FAIL, **failure_of(task.token, error)._asdict())
                raise error
