import threading
from argparse import ArgumentParser
from functools import partial
from importlib import import_module
from typing import Any

import psycopg
from django.conf import settings
from django.core.management.base import BaseCommand, CommandError
from django.utils import autoreload

from rowbell import process
from rowbell.django import Worker, _conninfo
from rowbell.django.discovery import import_jobs
from rowbell.urls import Url

FLAGS = {"concurrency": int, "prefetch": int, "lease": float, "timeout": float, "poll": float, "grace": float}
RELOAD_GRACE_SECONDS = 1
SIGNAL_SECONDS = 0.25  # a signal that another thread gets does not wake the main one, which must handle it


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


def _find_workers(given: list[str] | str) -> list[Worker]:
    names = [given] if isinstance(given, str) else given  # call_command passes a keyword as it is
    return list(dict.fromkeys(map(_find_worker, names))) or [_find_worker(None)]


def _run_together(workers: list[Worker], direct_url: Url | None) -> None:
    """If one worker stops, all do. Otherwise a supervisor would not notice that a subscription has no worker."""
    graces, running = iter([None]), set(workers)

    def stop(grace: float | None) -> None:
        for worker in list(running):
            worker.stop(grace)

    def run(worker: Worker) -> None:
        try:
            worker.run(direct_url=direct_url)
        except BaseException as error:
            errors.append(error)
        running.remove(worker)
        stop(None)

    errors: list[BaseException] = []
    threads = [threading.Thread(target=run, args=[worker], name="rowbell worker") for worker in workers]
    with process.stopping_on_signals(lambda: stop(next(graces, 0))):
        for thread in threads:
            thread.start()
        for thread in threads:
            while thread.is_alive():
                thread.join(SIGNAL_SECONDS)
    if errors:
        raise errors[0]


class Command(BaseCommand):
    help = "Runs the handlers of one or more rowbell.django.Workers, until SIGTERM or Ctrl-C."

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("worker", nargs="*", help="Subscriptions or dotted paths. Optional if there is one worker.")
        parser.add_argument("--reload", action="store_true", help="Restarts when code changes. For development.")
        for name, kind in FLAGS.items():
            unit = "N" if kind is int else "SECONDS"
            parser.add_argument(f"--{name}", type=kind, metavar=unit, help=f"Replaces each worker's option {name}.")
        parser.add_argument("--direct-database", metavar="ALIAS", help="A key of DATABASES that bypasses your pooler.")

    def handle(self, *args: Any, **options: Any) -> None:
        if options["reload"]:
            self._work_until_change(options)
        else:
            self._work(_find_workers(options["worker"]), options)

    def _work_until_change(self, options: dict[str, Any]) -> None:
        """Django ends the process after a change. The worker stops first, or its jobs would stay leased."""
        running: dict[Worker, threading.Thread] = {}

        def work() -> None:
            try:
                workers = _find_workers(options["worker"])  # here, the reloader outlives a mistake in a module
                running.update(dict.fromkeys(workers, threading.current_thread()))
                self._work(workers, options)
            except CommandError as error:
                self.stderr.write(f"{error}\nThe worker starts again when a file changes.")

        try:
            autoreload.run_with_reloader(work)
        finally:
            for worker in list(running):
                worker.stop(RELOAD_GRACE_SECONDS if options["grace"] is None else None)
            for thread in list(running.values()):
                thread.join()

    def _work(self, workers: list[Worker], options: dict[str, Any]) -> None:
        direct = options["direct_database"]
        if direct and direct not in settings.DATABASES:
            raise CommandError(f"--direct-database: DATABASES has no key {direct}")
        try:
            for worker in workers:
                vars(worker).update({name: options[name] for name in FLAGS if options[name] is not None})
                worker._check()
                worker._need_handlers()
            for worker in workers if options["verbosity"] > 0 else []:
                self.stderr.write(f"Working on {worker.subscription}, {worker.concurrency} at a time.", str)
            _run_together(workers, partial(_conninfo, direct) if direct else None)
        except (ValueError, psycopg.Error) as error:
            raise CommandError(error) from error
