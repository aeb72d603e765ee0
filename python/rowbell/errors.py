"""The errors with which a handler decides what happens to its job, and how errors are stored and logged."""

import logging
import re
import traceback
from datetime import timedelta

from .connections import Failure
from .urls import without_passwords

DAY = 86_400
ERROR_LENGTH = 1000  # what rowbell.worker_fail keeps
CAUSES_MOST = 5

log = logging.getLogger("rowbell")


def check_range(name: str, value: object, least: float, most: float, whole: bool = False) -> None:
    if not isinstance(value, int | float) or (whole and isinstance(value, float)) or not least <= value <= most:
        kind = "a whole number" if whole else "a number of seconds"
        raise ValueError(f"rowbell: {name} must be {kind} from {least} to {most}, not {value!r}")


class Postpone(Exception):
    """Raise it to run the job again after `delay`, at most 7 days. That uses no retry and is not a failure."""

    def __init__(self, delay: float | timedelta, message: str = "postponed") -> None:
        super().__init__(message)
        self.delay = delay.total_seconds() if isinstance(delay, timedelta) else delay
        if isinstance(self.delay, int | float) and self.delay < 0:
            self.delay = 0  # a time that has just passed means now
        check_range("the delay of Postpone", self.delay, 0, 7 * DAY)


class PermanentError(Exception):
    """Raise it to poison the job at once."""


class Aborted(Exception):
    """Says why the worker has aborted a handler. The transaction of an aborted handler raises it."""


def timed_out(timeout: float | None) -> Aborted:
    return Aborted(f"rowbell: the handler did not finish within timeout ({timeout} s)")


def _describe(error: BaseException | None) -> str:
    parts: list[str] = []
    while error is not None and len(parts) < CAUSES_MOST:
        parts.append(f"{type(error).__name__}: {error}".removesuffix(": "))
        first = error.exceptions[0] if isinstance(error, BaseExceptionGroup) else None
        error = error.__cause__ or first or (None if error.__suppress_context__ else error.__context__)
    return "; caused by ".join(parts)


def failure_of(token: str, error: BaseException) -> Failure:
    """The error's text becomes one line, without the characters that PostgreSQL cannot store."""
    try:
        text = str(error) if isinstance(error, Postpone) else _describe(error)
    except Exception:
        text = f"{type(error).__name__}, which cannot be printed"
    text = re.sub("[\0-\x1f\x7f-\x9f\ud800-\udfff]", "?", re.sub(r"\s+", " ", without_passwords(text)[:ERROR_LENGTH]))
    delay = float(error.delay) if isinstance(error, Postpone) else None
    return Failure(token, text, delay, final=isinstance(error, PermanentError))


def log_error(heading: str, error: BaseException) -> None:
    """An error that quotes a password is logged as text, without that."""
    messages = "".join(traceback.format_exception(error, limit=0))
    if without_passwords(messages) == messages:
        log.error("%s:", heading, exc_info=error)
    else:
        log.error("%s:\n%s", heading, without_passwords("".join(traceback.format_exception(error))).rstrip())
