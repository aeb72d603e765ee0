"""What a worker changes in its process: the handlers of two signals, and the exit while a handler hangs."""

import asyncio
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, NoReturn

EXIT_SECONDS = 5  # for the program's own clean-up

_replaced: dict[int, tuple[Any, Any]] = {}  # for each signal, our handler and the former one
_forking = threading.local()


@contextmanager
def stopping_on_signals(stop: Callable[[], None]) -> Iterator[None]:
    """Only the main thread can set signal handlers."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return

    def handle(*_: object) -> None:
        stop()

    for number in signal.SIGTERM, signal.SIGINT:
        _replaced[number] = handle, signal.signal(number, handle) or signal.SIG_DFL
    try:
        yield
    finally:
        _restore_handlers()


def _restore_handlers() -> None:
    for number, (ours, former) in _replaced.items():
        if signal.getsignal(number) is ours:
            signal.signal(number, former)
    _replaced.clear()


def _block_signals() -> None:
    """A child would lose a signal that comes before it has the former handlers."""
    numbers = set(_replaced)
    _forking.blocked = numbers and numbers - signal.pthread_sigmask(signal.SIG_BLOCK, numbers)


def _unblock_signals() -> None:
    if _forking.blocked:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, _forking.blocked)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_restore_handlers)
    os.register_at_fork(before=_block_signals, after_in_parent=_unblock_signals, after_in_child=_unblock_signals)


def _exit(status: int, message: object = None) -> NoReturn:
    try:
        if message is not None:
            print(message, file=sys.stderr, flush=True)
        sys.stdout.flush()
    finally:
        os._exit(status)


def end_child(error: BaseException | None) -> NoReturn:
    """Ends a child of os.fork that has left its handler, as by sys.exit. It must not go on as a worker."""
    code = error.code if isinstance(error, SystemExit) else error
    if code is None or isinstance(code, int):
        _exit(code or 0)
    _exit(1, code)


def ensure_exit(hangs: Callable[[], bool], loop: asyncio.AbstractEventLoop | None) -> None:
    """Ends the process if a handler of a stopped worker keeps it from exiting, or blocks the application's loop.

    Python and asyncio.run both wait for the threads of executors, and have no public hook before that.
    """

    def watch() -> None:
        stuck_seconds = 0
        while hangs():
            if stuck_seconds == EXIT_SECONDS:
                _exit(1, "rowbell: ending the process, because a hung handler blocks it")
            answered = threading.Event()
            with suppress(RuntimeError):  # the loop is closed
                if loop:
                    loop.call_soon_threadsafe(answered.set)
            time.sleep(1)
            is_blocked = loop and loop.is_running() and not answered.is_set()
            is_closing = loop and loop.is_running() and getattr(loop, "_executor_shutdown_called", False)
            is_exiting = getattr(threading, "_SHUTTING_DOWN", False)
            stuck_seconds = stuck_seconds + 1 if is_blocked or is_closing or is_exiting else 0

    if hangs():
        threading.Thread(target=watch, name="rowbell exit", daemon=True).start()
