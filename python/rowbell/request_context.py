"""Says who is acting, and in which trace, for the events of a transaction (docs/events/row-values.md).

The settings end with their transaction, so under autocommit they would be gone before the first write. That is why
these functions begin a transaction.
"""

import json
import re
import sys
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from typing import Any

from . import lost_writes, sessions, tracing

CONTEXT_MOST_BYTES = 2048  # rowbell.context_now ignores a larger one
GIVEN = "(values ('rowbell.context', %(context)s), ('rowbell.traceparent', %(trace)s)) as given (name, value)"
# The current span does not replace the trace that an outer block has set.
SET = f"""select set_config(name, value, true) from {GIVEN} where value <> ''
  and (name = 'rowbell.context' or %(chosen)s <> '' or coalesce(current_setting(name, true), '') = '')"""


def settings_of(values: Mapping[str, object] | None, traceparent: str | None) -> dict[str, str]:
    """Refuses a context that would arrive as null. An invalid traceparent is dropped, as any client can send one."""
    if values is not None and not isinstance(values, Mapping):
        raise TypeError(f"rowbell: a context must be a dict, not {type(values).__name__}")
    text = "" if values is None else json.dumps(dict(values), ensure_ascii=False, allow_nan=False, default=str)
    if len(text.encode()) > CONTEXT_MOST_BYTES:
        raise ValueError(f"rowbell: a context has at most {CONTEXT_MOST_BYTES} bytes of JSON, not {len(text.encode())}")
    if r"\u0000" in text.replace("\\\\", ""):
        raise ValueError("rowbell: a context cannot contain a NUL")
    return {"context": text, "trace": traceparent if traceparent and re.fullmatch("[0-9a-f-]{55}", traceparent) else ""}


def _place_of_block() -> lost_writes.Place:
    frame = sys._getframe(3)  # above this function, the generator and contextlib
    return frame.f_code.co_filename, frame.f_lineno


@contextmanager
def context(db: Any, values: Mapping[str, object] | None = None, traceparent: str | None = None) -> Iterator[None]:
    """A transaction whose events carry `values` and `traceparent`, or else OpenTelemetry's current span.

    Inside another transaction it is a savepoint, and the context lasts until that transaction ends. What it leaves out
    stays as it was. A block that cannot commit raises an error, and one that is never committed warns.
    """
    settings, place = settings_of(values, traceparent or tracing.present_traceparent()), _place_of_block()
    with sessions.transaction(db, may_nest=True):
        sessions.execute(db, SET, **settings, chosen="yes" if traceparent else "")
        yield
        lost_writes.raise_if_failed(db)
    db = lost_writes.committer(db)
    if lost_writes.awaits_commit(db) and sessions.execute(db, lost_writes.HAS_WRITTEN)[0][0]:
        lost_writes.warn_unless_committed(db, place)


@asynccontextmanager
async def async_context(
    db: Any, values: Mapping[str, object] | None = None, traceparent: str | None = None
) -> AsyncIterator[None]:
    """The same as `context`, for an async connection."""
    settings, place = settings_of(values, traceparent or tracing.present_traceparent()), _place_of_block()
    async with sessions.async_transaction(db, may_nest=True):
        await sessions.async_execute(db, SET, **settings, chosen="yes" if traceparent else "")
        yield
        if hasattr(db, "run_sync"):
            await db.run_sync(lost_writes.raise_if_failed)
        else:
            lost_writes.raise_if_failed(db)
    db = lost_writes.committer(db)
    inner = await db.run_sync(lambda sync: sync) if hasattr(db, "run_sync") else db
    if lost_writes.awaits_commit(inner) and (await sessions.async_execute(db, lost_writes.HAS_WRITTEN))[0][0]:
        lost_writes.warn_unless_committed(inner, place)
