"""Ends the transaction of an abandoned handler from another thread, by shutting down its socket.

That needs no right and no second connection, and the handler can send nothing more. Behind a pooler it ends exactly
the session that has the transaction. OwnConnection.transaction_limits makes a busy server notice it.
"""

import math
import socket
import threading
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any
from weakref import WeakSet

from .layers import Layers, is_read_only, replacing, unwrapped

_unusable: WeakSet[Any] = WeakSet()  # connections of the application that were cut
_pools: WeakSet[Any] = WeakSet()  # those of SQLAlchemy that call _on_checkin
_pools_lock = threading.Lock()


class ConnectionWasCut(RuntimeError):
    """Every further job would fail, so the worker stops."""


def refuse_if_cut(db: Any) -> None:
    if _unusable and unwrapped(db) in _unusable:
        raise ConnectionWasCut(
            "rowbell: this connection was closed to end the transaction of a hung handler. "
            "Restart the process, and give each job its own connection or one of a pool"
        )


def _on_checkin(connection: Any, record: Any) -> None:
    if cutter := record.info.pop("rowbell_cutter", None):
        cutter.let_go()
        if cutter.has_cut or is_read_only(getattr(connection, "driver_connection", connection)):
            record.invalidate()


class Cutter:
    """It lets go of a connection before that returns to a pool, so it never cuts the transaction of another user."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.db: Any = None
        self.socket: socket.socket | None = None  # a second handle, whose number cannot be reused meanwhile
        self.pool: tuple[object, float] = None, math.inf
        self.has_cut = False

    @contextmanager
    def holding(self, layers: Layers) -> Iterator[None]:
        with ExitStack() as hooks:
            hooks.callback(self.let_go)
            if layers.library == "django":
                self._follow_django(layers.db, hooks)
            elif layers.library == "sqlalchemy":
                self._follow_sqlalchemy(layers.connection)
                hooks.callback(_unusable.discard, layers.db)  # it connects again
            self.db, self.pool = layers.db, layers.pool()
            if (file := layers.fileno()) is not None:
                self.socket = socket.fromfd(file, socket.AF_INET, socket.SOCK_STREAM)
            yield

    def _follow_django(self, db: Any, hooks: ExitStack) -> None:
        close = db.close

        def let_go_and_close() -> None:
            self.let_go()
            close()

        db.on_commit(self.let_go)  # before the handler's own callbacks
        hooks.enter_context(replacing(db, "close", let_go_and_close))

    def _follow_sqlalchemy(self, connection: Any) -> None:
        from sqlalchemy import event

        with _pools_lock:
            if (pool := connection.engine.pool) not in _pools:
                event.listen(pool, "checkin", _on_checkin)
                _pools.add(pool)
        connection.info["rowbell_cutter"] = self

    def let_go(self) -> None:
        with self.lock:
            if self.socket:
                self.socket.close()
            self.socket = self.db = None

    def cut(self) -> None:
        with self.lock, suppress(OSError):
            if self.socket:
                self.has_cut = True
                _unusable.add(self.db)
                self.socket.shutdown(socket.SHUT_RDWR)


def hold_whole_pool(cutters: Iterable[Cutter]) -> bool:
    """A connection that was cut counts for its pool until the handler ends. No other thread can safely return it."""
    held = Counter(cutter.pool for cutter in cutters if cutter.socket)
    return any(count >= most for (_, most), count in held.items())
