"""Where async handlers run. A thread of the worker waits for each of them."""

import asyncio
import threading
from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, contextmanager
from typing import Any

from .job import current_task

Wait = Callable[[Coroutine[Any, Any, Any]], Any]  # runs a coroutine somewhere, and returns its result

EXECUTOR_THREADS = 32  # the most that asyncio would take


def wait_on(loop: asyncio.AbstractEventLoop) -> Wait:
    return lambda coroutine: asyncio.run_coroutine_threadsafe(coroutine, loop).result()


class _Executor(ThreadPoolExecutor):
    """Tells each task about its calls of asyncio.to_thread, because cancelling a handler does not end those."""

    def submit(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        call = super().submit(function, *args, **kwargs)
        if task := current_task.get(None):
            task.calls_in_threads.add(call)
            call.add_done_callback(task.calls_in_threads.discard)
        return call


@contextmanager
def loop_in_thread(concurrency: int, report: Callable[[BaseException], None]) -> Iterator[Wait]:
    """All async handlers share one loop, so that they can share clients and pools."""
    loop, ended = asyncio.new_event_loop(), threading.Event()
    loop.set_default_executor(_Executor(EXECUTOR_THREADS + concurrency))  # more than abandoned handlers may take

    def run() -> None:
        with closing(loop):
            while not ended.is_set():
                try:
                    loop.run_forever()
                except (SystemExit, KeyboardInterrupt) as error:  # of a task that a handler has started
                    report(error)

    def end() -> None:
        ended.set()
        loop.stop()

    threading.Thread(target=run, name="rowbell loop", daemon=True).start()
    try:
        yield wait_on(loop)
    finally:
        loop.call_soon_threadsafe(end)
