import threading
from argparse import ArgumentParser
from functools import partial
from importlib import import_module
from typing import Any

import psycopg
from django.conf import settings
from django.core.management.base import BaseCommand, CommandError
from django.utils import autoreload

from rowbell.django import Worker, _conninfo
from rowbell.django.discovery import import_jobs

FLAGS = {"concurrency": int, "prefetch": int, "lease": float, "timeout": float, "poll": float, "grace": float}
RELOAD_GRACE_SECONDS = 1


def _worker_at(path: str) -> Worker | None:
    """Returns None if there is no such module, since the name of a subscription may have dots too."""
    module, _, name = path.rpartition(".")
    if not module or module.startswith("."):
        return None
    try:
        worker = getattr(import_module(module), name, None)
    except ModuleNotFoundError as error:
        if not f"{module}.".startswith(f"{error.name}."):
            raise
        return None
    return worker if isinstance(worker, Worker) else None


def _find_worker(name: str | None) -> Worker:
    if name and (worker := _worker_at(name)):
        return worker
    paths = {
        value: f"{module.__name__}.{key}"
        for module in import_jobs()
        for key, value in vars(module).items()
        if issubclass(type(value), Worker)  # isinstance would evaluate lazy objects
    }
    matches: list[Worker] = [worker for worker in paths if name in (None, worker.subscription)]
    if len(matches) == 1:
        return matches[0]
    problem = f"{name} is not a rowbell.django.Worker, or the subscription of exactly one" if name else "Name a worker"
    found = ", ".join(f"{worker.subscription} ({path})" for worker, path in paths.items())
    raise CommandError(f"{problem}. The jobs.py of your installed apps have: {found or 'no worker'}")


class Command(BaseCommand):
    help = "Runs the handlers of a rowbell.django.Worker, until SIGTERM or Ctrl-C."

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("worker", nargs="?", help="Its subscription, or its dotted path. Optional if there is one.")
        parser.add_argument("--reload", action="store_true", help="Restarts when code changes. For development.")
        for name, kind in FLAGS.items():
            unit = "N" if kind is int else "SECONDS"
            parser.add_argument(f"--{name}", type=kind, metavar=unit, help=f"Replaces the worker's option {name}.")
        parser.add_argument("--direct-database", metavar="ALIAS", help="A key of DATABASES that bypasses your pooler.")

    def handle(self, *args: Any, **options: Any) -> None:
        if options["reload"]:
            self._work_until_change(options)
        else:
            self._work(_find_worker(options["worker"]), options)

    def _work_until_change(self, options: dict[str, Any]) -> None:
        """Django ends the process after a change. The worker stops first, or its jobs would stay leased."""
        running: dict[Worker, threading.Thread] = {}

        def work() -> None:
            try:
                worker = _find_worker(options["worker"])  # here, the reloader outlives a mistake in a handler's module
                running[worker] = threading.current_thread()
                self._work(worker, options)
            except CommandError as error:
                self.stderr.write(f"{error}\nThe worker starts again when a file changes.")

        try:
            autoreload.run_with_reloader(work)
        finally:
            for worker, thread in list(running.items()):
                worker.stop(RELOAD_GRACE_SECONDS if options["grace"] is None else None)
                thread.join()

    def _work(self, worker: Worker, options: dict[str, Any]) -> None:
        direct = options["direct_database"]
        if direct and direct not in settings.DATABASES:
            raise CommandError(f"--direct-database: DATABASES has no key {direct}")
        for name in FLAGS:
            if options[name] is not None:
                setattr(worker, name, options[name])
        try:
            worker._check()
            worker._need_handlers()
            if options["verbosity"] > 0:
                self.stderr.write(f"Working on {worker.subscription}, {worker.concurrency} at a time.", str)
            worker.run(direct_url=partial(_conninfo, direct) if direct else None)
        except (ValueError, psycopg.Error) as error:
            raise CommandError(error) from error
