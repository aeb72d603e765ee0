"""A worker on Django's connections. Add "rowbell.django" to INSTALLED_APPS for the command rowbell_worker."""

from collections.abc import Callable, Coroutine
from dataclasses import dataclass
from functools import partial
from typing import Any

from asgiref.sync import async_to_sync
from django.db import close_old_connections, connections
from django.utils.connection import ConnectionProxy
from psycopg import pq
from psycopg.conninfo import make_conninfo

from .. import sessions, worker
from ..connections import OwnConnection
from ..job import Job, Task
from ..layers import is_read_only
from ..runner import Runner
from ..serializer import check_functions
from ..urls import Url
from .discovery import import_jobs

__all__ = ["Worker"]


def _conninfo(alias: str) -> str:
    """The settings of one of Django's databases, without those that only Django or its driver knows."""
    known = {option.keyword.decode() for option in pq.Conninfo.get_defaults()}
    given = {
        "dbname" if key == "database" else key: value
        for key, value in connections[alias].get_connection_params().items()
    }
    return make_conninfo(**{key: value for key, value in given.items() if key in known})


def _wait(coroutine: Coroutine[Any, Any, Any]) -> Any:
    """As for an async view, the ORM's async calls come back to this thread, and so to its connection."""

    async def result() -> Any:
        return await coroutine

    return async_to_sync(result)()


@dataclass(eq=False, kw_only=True)
class Worker(worker.Worker):
    """A rowbell.Worker whose `job.transaction()` is an atomic block on Django's connection."""

    using: str = "default"
    """The database, as a key of DATABASES."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self._discovers = not self.handlers

    def _need_handlers(self) -> None:
        """Any app may add handlers to a worker that was made without some."""
        if self._discovers:
            import_jobs()
        super()._need_handlers()

    def serializer(  # type: ignore[override]
        self, tracked_type: str, load: Callable[[Any, str | None], Any], serialize: Callable[[Any], object]
    ) -> None:
        """The ORM knows its connection, so the functions are `load(key, tenant)` and `serialize(row)`."""
        check_functions(load, serialize)
        super().serializer(tracked_type, lambda _, key, tenant: load(key, tenant), lambda _, row: serialize(row))

    def run(self, url: Url | None = None, *, direct_url: Url | None = None) -> None:
        """The worker's own connection has the settings of the database `using`, unless a URL is given."""
        self._need_handlers()
        role = connections[self.using].settings_dict["OPTIONS"].get("assume_role")
        connection = OwnConnection(direct_url or url or partial(_conninfo, self.using), bool(direct_url), role)
        with self._stopping_on_signals():
            Runner(self, connection, ConnectionProxy(connections, self.using), self._perform_as_request).run(
                self._stops
            )

    async def async_run(self, url: Url | None = None, *, direct_url: Url | None = None) -> None:
        raise TypeError("rowbell: Django's connections belong to threads; use run, which also runs async handlers")

    def run_jobs(self, db: Any = None, *, committed: bool = False, database: str | None = None) -> list[Job[Any]]:
        """It closes no connection, because that would end the transaction of a TestCase."""
        db = connections[self.using] if db is None else db
        return self._run_jobs(db, committed, database, partial(sessions.execute, db), _wait)

    def _perform_as_request(self, task: Task) -> BaseException | None:
        """Broken, read-only and old connections are closed before and after a job, as for a request."""
        self._close_old_connections()
        error = self._perform(task, _wait)
        self._close_old_connections()
        return error

    def _close_old_connections(self) -> None:
        try:
            if is_read_only((db := connections[self.using]).connection):
                db.connection.close()  # so that no pool keeps it
                db.close()
            close_old_connections()
        except Exception as error:
            self._report(error)
