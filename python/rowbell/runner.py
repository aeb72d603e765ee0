"""The threads of a running worker. The rules are those of client/worker.js.

  rounds    One thread extends leases, reports all results since its last round, and fetches jobs for the free places.
            So the busier the worker is, the more jobs share a statement.
  handlers  Up to `concurrency` threads take the waiting jobs.
  watch     The caller's thread aborts handlers and ends the worker. It never waits for the database.

The failure modes: the results of a failed round are sent again, which is safe because a token works once. A handler
whose lease cannot be extended is aborted before the lease ends. Jobs of a fetch whose answer was lost wait for the end
of their lease. An aborted handler that does not end is abandoned: its attempt and its transaction end, and a new thread
takes its place. If abandoned handlers pile up or block the event loop, the worker stalls, and then stops with an error.
"""

import asyncio
import math
import os
import queue
import random
import socket
import threading
from collections import deque
from collections.abc import Callable
from concurrent import futures
from contextlib import suppress
from time import monotonic
from typing import Any, Protocol

import psycopg

from . import process, tracing
from .connections import Failure, LoginRefused, OwnConnection
from .cutter import ConnectionWasCut, hold_whole_pool
from .errors import Aborted, Postpone, failure_of, timed_out
from .job import Job, Task

FETCH_MOST = 500  # a larger batch is no cheaper
GATHER_SECONDS = 0.001  # how long a round waits for more results, while handlers run
REST_MOST_SECONDS = 0.05
HINT_SECONDS = 0.02  # between fetches for notifications that bring no jobs, because any login can send those
OTHERS_HINT_SECONDS = 1  # the same for those of other subscriptions; ours may have been added anew, with another id
USUAL_MISSES = 2  # empty fetches after a job: with its result, and for a notification whose jobs came early
ABORT_SECONDS = 5  # how long a stop waits for aborted handlers
ABANDON_SECONDS = 0.25  # a handler that ends this soon after its abort keeps its connection
ABANDONED_SPARE = 10  # the worker stalls at `concurrency` and this many abandoned handlers
STALL_SECONDS = 10  # then it stops
STOP_TICK_SECONDS = 0.02
RETRY_FIRST_SECONDS = 0.1
RETRY_MOST_SECONDS = 2.0


def _is_refusal(error: BaseException) -> bool:
    """The subscription, a right or the schema is missing, the URL is malformed, or the first login was refused."""
    if isinstance(error, psycopg.ProgrammingError):
        return error.sqlstate is None or error.sqlstate.startswith(("42", "3F"))
    return isinstance(error, LoginRefused) or not isinstance(error, Exception)  # such as a URL function's SystemExit


class Owner(Protocol):
    """What a runner needs of its Worker, which explains these settings."""

    subscription: str
    concurrency: int
    prefetch: int
    lease: float
    timeout: float | None
    poll: float
    grace: float

    def _report(self, error: BaseException, job: Job[Any] | None = None) -> None: ...


class Runner:
    def __init__(
        self, worker: Owner, connection: OwnConnection, db: Any, perform: Callable[[Task], BaseException | None]
    ) -> None:
        self.worker = worker
        self.connection = connection
        self.db = db
        self.perform = perform
        connection.on_hint = self.fetch_soon

        self.lock = threading.Lock()  # guards all that follows
        self.has_waiting = threading.Condition(self.lock)
        self.has_drained = threading.Condition(self.lock)
        self.waiting: deque[Task] = deque()
        self.running: set[Task] = set()
        self.suspect: Task | None = None  # a job that may have crashed earlier workers; nothing is fetched beside it
        self.threads = 0  # without those of abandoned handlers
        self.abandoned: set[Task] = set()  # their handlers still run
        self.stalled_since: float | None = None

        # Results that the database does not have yet. Only a round removes them.
        self.done: list[str] = []
        self.released: list[str] = []
        self.failed: list[Failure] = []

        self.fetching = False
        self.extend_wanted = False
        self.fetch_at = self.fetched_at = 0.0
        self.rest_end = 0.0  # 0 without a backlog
        self.gathers = False  # as the last job that has ended
        self.misses = 0  # empty fetches in a row
        self.asleep = False  # the rounds wait for the socket `alarm`
        self.alarm, self.alarm_button = socket.socketpair()

        self.abort_at = math.inf  # finite once it is stopping
        self.finished = threading.Event()
        self.fatal: BaseException | None = None  # why it stops by itself

    @property
    def stopping(self) -> bool:
        return self.abort_at != math.inf

    @property
    def has_results(self) -> bool:
        return bool(self.done or self.released or self.failed)

    def is_busy(self) -> bool:
        with self.lock:
            # An abandoned handler may be cleaning up, or doing what follows its commit.
            awaited = any(task.completing or monotonic() < task.abandon_at + ABORT_SECONDS for task in self.abandoned)
            return bool(self.running) or awaited or self.has_results or self.fetching

    def wake_rounds(self) -> None:
        if self.asleep:
            self.asleep = False
            self.alarm_button.send(b"!")

    # ---- the watch

    def run(self, stops: queue.SimpleQueue[float], loop: asyncio.AbstractEventLoop | None = None) -> None:
        """`stops` brings the times at which the grace of a stop ends. `loop` is that of async_run."""
        tick = min(self.worker.lease / 12, (self.worker.timeout or math.inf) / 4, ABANDON_SECONDS)
        threading.Thread(target=self.run_rounds, name="rowbell rounds", daemon=True).start()
        try:
            while not self.stopping or (self.is_busy() and monotonic() < self.abort_at + ABORT_SECONDS):
                with suppress(queue.Empty):
                    grace_end = stops.get(timeout=STOP_TICK_SECONDS if self.stopping else tick)
                    self.begin_stopping(grace_end)
                self.enforce_limits()
                self.check_stall()
                self.connection.cut_if_silent()
        finally:
            with self.lock:
                self.finished.set()
                self.has_waiting.notify_all()
                self.wake_rounds()
                has_hung = bool(self.running or self.abandoned)
                for task in self.running:
                    task.cutter.cut()
            process.ensure_exit(lambda: bool(self.running or self.abandoned), loop)
        if has_hung or self.is_busy():
            text = "stopped before every handler ended and every result was stored; unfinished jobs run again"
            self.worker._report(RuntimeError(f"rowbell: {text}"))
        if self.fatal:
            raise self.fatal

    def give_up(self, error: BaseException) -> None:
        """Nobody may be waiting for `run`, so it reports the error. It does that first: a stop can end the process."""
        self.fatal = self.fatal or error
        self.worker._report(error)
        self.begin_stopping(monotonic() + self.worker.grace)

    def release_waiting(self) -> None:
        while self.waiting:
            task = self.waiting.popleft()
            self.released.append(task.token)
            self.free_place(task)

    def begin_stopping(self, grace_end: float) -> None:
        with self.lock:
            self.release_waiting()
            self.abort_at = min(self.abort_at, grace_end)
            self.wake_rounds()

    def lease_is_over(self, task: Task, now: float) -> bool:
        """The last sixth is the time for an aborted handler to end."""
        return now > task.lease_end - self.worker.lease / 6

    def leases_to_extend(self) -> list[Task]:
        """The lease of an aborted handler runs out, so that one which never ends does not keep its job."""
        before = monotonic() + self.worker.lease * 2 / 3
        due = (task for task in (*self.running, *self.waiting) if -math.inf < task.lease_end < before)
        return [task for task in due if not task.aborted_by and not task.completing]

    def enforce_limits(self) -> None:
        with self.lock:
            now = monotonic()
            errors = [(error, task.job) for task in list(self.running) if (error := self.enforce_limits_of(task, now))]
            self.extend_wanted = bool(self.leases_to_extend())
            if self.extend_wanted:
                self.wake_rounds()
        for error, job in errors:
            self.worker._report(error, job)

    def enforce_limits_of(self, task: Task, now: float) -> Aborted | None:
        """Returns an error to report."""
        error = None
        if task.aborted_by or task.abandon_at != math.inf:
            if now >= task.abandon_at:
                self.abandon(task)
        elif now > task.deadline:
            # If another handler has blocked the event loop, this one has not begun, and must not lose a retry.
            task.abort("stop" if task.awaits_loop else "timeout", error := timed_out(self.worker.timeout))
        elif self.lease_is_over(task, now) and not task.completing:
            task.abort("lease", error := Aborted("rowbell: the lease could not be extended"))
        elif now >= self.abort_at:
            task.abort("stop", Aborted("rowbell: the worker is stopping"))
        if error:
            task.abandon_at = now + ABANDON_SECONDS
        return error

    def abandon(self, task: Task) -> None:
        task.cutter.cut()
        self.abandoned.add(task)
        self.threads -= 1
        self.end_attempt(task, timed_out(self.worker.timeout))
        if self.stall_reason():
            self.stalled_since = self.stalled_since or monotonic()
            self.release_waiting()
        self.start_threads()

    def stall_reason(self) -> str | None:
        if any(task.awaits_loop for task in self.abandoned):
            return "an async handler blocks the event loop"
        if hold_whole_pool(task.cutter for task in self.abandoned):
            return "aborted handlers hold every connection of a pool"
        if len(self.abandoned) >= self.worker.concurrency + ABANDONED_SPARE:
            return f"{len(self.abandoned)} aborted handlers do not end"
        return None

    def check_stall(self) -> None:
        with self.lock:
            since, reason = self.stalled_since, self.stall_reason()
            if since and not reason:
                self.stalled_since = None
                self.wake_rounds()
        if since and reason and not self.stopping and monotonic() > since + STALL_SECONDS:
            advice = "Restart the process, and give the calls of your handlers a time limit"
            self.give_up(RuntimeError(f"rowbell: the worker stops, because {reason}. {advice}"))

    # ---- handlers

    def start_threads(self) -> None:
        while self.threads < min(self.worker.concurrency, len(self.waiting) + len(self.running)):
            threading.Thread(target=self.run_handlers, name="rowbell handler", daemon=True).start()
            self.threads += 1

    def run_handlers(self) -> None:
        pid = os.getpid()
        while task := self.take_task():
            error = self.perform(task)
            if os.getpid() != pid:
                process.end_child(error)
            if isinstance(error, ConnectionWasCut):
                task.abort("stop", Aborted(error))
                self.give_up(error)
            if task.aborted_by:
                futures.wait(task.calls_in_threads.copy())
            elif error is not None and (task.completing or not isinstance(error, Postpone)):
                self.worker._report(error, task.job)
            with self.lock:
                if task in self.abandoned:
                    self.abandoned.remove(task)
                    return  # another thread has its place
                self.end_attempt(task, None if task.completing else error)

    def take_task(self) -> Task | None:
        with self.lock:
            while True:
                self.has_waiting.wait_for(lambda: self.waiting or self.finished.is_set())
                if self.finished.is_set():
                    return None
                task, now = self.waiting.popleft(), monotonic()
                if not self.lease_is_over(task, now):
                    task.deadline = now + (self.worker.timeout or math.inf)
                    self.running.add(task)
                    return task
                self.released.append(task.token)
                self.free_place(task)

    def end_attempt(self, task: Task, error: BaseException | None) -> None:
        """An aborted handler may have left early without an error. The database ignores a failure after a commit."""
        if task.aborted_by == "lease":
            pass  # the next fetch logs the attempt as lost
        elif task.aborted_by == "stop":
            self.released.append(task.token)
        elif (error := task.abort_reason or error) is not None:
            self.failed.append(failure_of(task.token, error))
        elif not task.completing:
            self.done.append(task.token)
        elif task.needs_release:
            self.released.append(task.token)
        self.running.remove(task)
        self.gathers = task.gathers
        self.free_place(task)

    def free_place(self, task: Task) -> None:
        if task is self.suspect:
            self.suspect = None
        if task.fetches_at_end:
            self.fetch_at = 0
        if not self.waiting and not self.running:
            self.has_drained.notify()
        self.wake_rounds()

    # ---- rounds

    def free_places(self) -> int:
        if self.stopping or self.fatal or self.suspect or self.stalled_since:
            return 0
        return min(FETCH_MOST, self.worker.concurrency + self.worker.prefetch - len(self.running) - len(self.waiting))

    def rests_until(self) -> float:
        """A serializer's fetch costs the database as much as one of its jobs.

        So in a backlog, the next one waits until half of the places are free, but no longer than the last one took.
        """
        is_busy = len(self.running) + len(self.waiting) > (self.worker.concurrency + self.worker.prefetch) / 2
        return self.rest_end if self.gathers and is_busy else 0

    def fetch_soon(self, is_for_others: bool) -> None:
        with self.lock:
            wait = OTHERS_HINT_SECONDS if is_for_others else HINT_SECONDS if self.misses > USUAL_MISSES else 0
            self.fetch_at = min(self.fetch_at, self.fetched_at + wait)

    def run_rounds(self) -> None:
        pause = RETRY_FIRST_SECONDS
        while not self.finished.is_set():
            try:
                if self.wait_for_round():
                    self.round()
                    pause = RETRY_FIRST_SECONDS
            except BaseException as error:
                self.round_failed(error)
                self.finished.wait(pause * random.uniform(0.5, 1))
                pause = min(pause * 2, RETRY_MOST_SECONDS, self.worker.lease / 6)
        with self.lock:
            self.asleep = False
        self.connection.close()
        self.alarm.close()
        self.alarm_button.close()

    def wait_for_round(self) -> bool:
        """Returns True if a round is due. Otherwise it waits until that may have changed."""
        with self.lock:
            if self.finished.is_set():
                return False
            seconds = max(self.fetch_at, self.rests_until()) - monotonic() if self.free_places() > 0 else math.inf
            if self.has_results or self.extend_wanted or seconds <= 0:
                self.has_drained.wait_for(lambda: not self.waiting and not self.running, GATHER_SECONDS)
                return True
            self.asleep = True
        try:
            self.connection.wait(self.alarm, seconds)
        finally:
            with self.lock:
                if not self.asleep:
                    self.alarm.recv(1)
                self.asleep = False
        return False

    def round(self) -> None:
        self.connection.open()
        if self.extend_wanted:
            self.extend_leases()
        with self.lock:
            done, released, failed = self.done[:], self.released[:], self.failed[:]
            sent_at = monotonic()
            most = self.free_places() if released or self.fetch_at <= sent_at else 0
            self.fetching = most > 0
            if self.fetching:
                self.fetched_at, self.fetch_at = sent_at, sent_at + self.worker.poll
        if failed:
            self.connection.fail(failed)
        if released:
            self.connection.release(released)
        traced = tracing.is_on()
        rows = self.connection.next(self.worker.subscription, done, most, self.worker.lease, traced) if most > 0 else []
        if done and most == 0:
            self.connection.complete(done)
        limits = self.connection.transaction_limits(self.worker.timeout)
        tasks = [Task(row, sent_at + self.worker.lease, self.db, limits) for row in rows]
        with self.lock:
            if self.stopping or self.stalled_since:
                self.released += [task.token for task in tasks]
            elif tasks:
                self.hand_out(tasks, has_more=rows[-1][9])
            del self.done[: len(done)], self.released[: len(released)], self.failed[: len(failed)]
            self.misses = 0 if rows else self.misses + (most > 0)
            if self.fetching:
                now = monotonic()
                self.rest_end = now + min(now - sent_at, REST_MOST_SECONDS) if len(rows) == most else 0
            self.fetching = False

    def hand_out(self, tasks: list[Task], has_more: bool) -> None:
        for task in tasks:
            task.fetches_at_end = has_more or not self.connection.listens
        self.waiting += tasks
        self.suspect = next((task for task in tasks if task.alone), None)
        if has_more:
            self.fetch_at = 0
        self.has_waiting.notify(len(tasks))
        self.start_threads()

    def extend_leases(self) -> None:
        with self.lock:
            sent_at, tasks = monotonic(), self.leases_to_extend()
            self.extend_wanted = False
        lost = self.connection.extend([task.token for task in tasks], self.worker.lease)
        with self.lock:
            for task in tasks:
                task.lease_end = -math.inf if task.token in lost else sent_at + self.worker.lease
        if lost:
            self.enforce_limits()

    def round_failed(self, error: BaseException) -> None:
        self.connection.close()
        if _is_refusal(error) and not self.fatal:
            self.give_up(error)  # the results may still be stored without the fetch
        elif not self.finished.is_set():
            self.worker._report(error)
        with self.lock:
            if _is_refusal(error) and error is not self.fatal:
                del self.done[:], self.released[:], self.failed[:]
            self.fetching = False
            self.fetch_at = 0
