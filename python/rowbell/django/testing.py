"""Gives Django's test database what rowbell.yaml declares."""

import os
import re
import shutil
import subprocess

from django.db import connections

from . import _conninfo

__all__ = ["apply_file"]


def apply_file(path: str | os.PathLike[str] = "rowbell.yaml", *, using: str = "default") -> None:
    """Runs `rowbell apply --migrate --prune` on the test database. Call it from `setUpModule`."""
    db = connections[using]
    name = db.settings_dict["NAME"] or ""
    # Until the runner has made the test database, the settings name the real one.
    if "test" not in re.split("[^a-z]+", name.lower()):
        raise RuntimeError(f"rowbell: apply_file needs a database with the word test in its name, not {name!r}")
    if db.in_atomic_block:
        raise RuntimeError("rowbell: apply_file would wait for the test's transaction; call it from setUpModule")
    if not (program := shutil.which("rowbell")):
        raise RuntimeError("rowbell: apply_file needs the program rowbell on the PATH")
    # Any of the shell's addresses could lead to another database.
    env = {key: value for key, value in os.environ.items() if not re.match("(ROWBELL_)?(DIRECT_)?DATABASE_URL", key)}
    result = subprocess.run(
        [program, "apply", "--migrate", "--no-roles", "--prune", "--file", path],
        env=env | {"DATABASE_URL": _conninfo(using)},
        capture_output=True,
        text=True,
    )
    if result.returncode != 0:
        raise RuntimeError(f"rowbell: {path} was not applied to {name}:\n{result.stderr}")
