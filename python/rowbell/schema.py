"""The SQL that installs Rowbell. It comes from migrations/scripts.py of the source tree, as that of the CLI does."""

import json
import subprocess
import sys
from collections.abc import Sequence
from functools import cache
from importlib import resources
from pathlib import Path


@cache
def _script() -> bytes:
    packaged = resources.files("rowbell") / "schema.json"
    if packaged.is_file():
        return packaged.read_bytes()
    # An editable installation, or PYTHONPATH, uses the source tree itself.
    folder = Path(__file__).resolve().parents[1]
    assembler = folder.parent / "migrations/assemble.py"
    if folder.name == "python" and assembler.is_file():
        return subprocess.check_output([sys.executable, "-B", assembler])
    raise RuntimeError(
        "rowbell: this package has no SQL, because it was built from a copy of the folder python alone. "
        "Install it from a whole checkout of Rowbell, a git URL or a wheel"
    )


def _constant(value: str) -> str:
    """A dollar sign is escaped, because it could end the dollar quotes around the constant."""
    escaped = "".join(f"\\x{ord(letter):02X}" if letter in "'\\$" else letter for letter in value)
    return f"'{value}'" if escaped == value else f"E'{escaped}'"


def install_sql(roles: bool, trust: Sequence[str]) -> str:
    """One statement that installs or upgrades the schema, unless that is as new as this package or newer."""
    flags = {"no_roles": "off" if roles else "on", "trusted": ",".join(trust), "owner": ""}
    parts = json.loads(_script())
    return "".join(text or _constant(flags[kind]) for kind, text in parts if roles or kind != "if_roles")
