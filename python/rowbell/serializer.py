"""The handler that turns rows into events. schema/workers/worker_serializer.sql decides what is recorded."""

import inspect
import json
from collections.abc import Callable
from typing import Any

from . import sessions
from .errors import Postpone
from .job import Job

Load = Callable[[Any, Any, str | None], Any]
Serialize = Callable[[Any, Any], object]

MOST_READS = 3  # then the job waits, and frees its slot
WAIT_SECONDS = 5
BEGIN = "select rowbell.serializer_begin(cast(%(token)s as uuid))"
END = """select rowbell.serializer_end(cast(%(token)s as uuid), cast(cast(%(since)s as text) as bigint),
                                     cast(cast(%(body)s as text) as jsonb), completes => true)"""


def _as_json(body: object) -> str:
    if body is None:
        raise TypeError("rowbell: serialize has returned None")
    return body.decode() if isinstance(body, bytes) else body if isinstance(body, str) else json.dumps(body)


def check_functions(*functions: object) -> None:
    if not all(callable(function) and not inspect.iscoroutinefunction(function) for function in functions):
        raise TypeError("rowbell: a serializer needs two plain functions, load and serialize")


def serializing(load: Load, serialize: Serialize) -> Callable[[Job[Any]], None]:
    check_functions(load, serialize)

    def handle(job: Job[Any]) -> None:
        task = job._task
        if not task.rehearsal:  # the second load must see a move
            task.limits = ["set transaction isolation level read committed", *task.limits]
        task.gathers = True
        with job.transaction() as db:
            for _ in range(MOST_READS):
                [(wanted,)] = sessions.execute(db, BEGIN, token=task.token)
                if wanted is None:
                    return
                key, tenant, since = json.loads(wanted)
                body = _as_json(serialize(db, row)) if (row := load(db, key, tenant)) else None
                if body and not load(db, key, tenant):
                    body = None  # the row has left the tenant meanwhile, so the body may have data of the next one
                task.raise_if_aborted()
                task.completing = True
                [(task.completing,)] = sessions.execute(db, END, token=task.token, since=since, body=body)
                if task.completing:
                    return
            raise Postpone(WAIT_SECONDS, "its row or a parent keeps changing its tenant")

    return handle
