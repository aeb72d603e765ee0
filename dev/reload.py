"""reload.py FILE: prints the transaction that loads one file of schema/ as a migration would, for dev/psql --reload.

It records the file's checksum too, so the next `rowbell migrate` replaces what differs from its build."""
import sys
from pathlib import Path

sys.path[0:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("migrations", "schema", "common/base")]

import steps  # noqa: E402

if __name__ == "__main__":
    path = Path(sys.argv[1]).resolve()
    if path not in steps.listed("schema", r"\S+\.sql"):
        print(f"error: {sys.argv[1]} is not a file that schema/meson.build lists. For a program's statement or a migration, "
              "start dev/up again", file=sys.stderr)
        sys.exit(2)
    step = next(step for step in steps.read_steps() if step.file_name == path.name and step.kind in ("functions", "grants"))
    # On one line, so that psql's errors have the line numbers of the file.
    print(steps.RENEWAL_BEGIN.replace("\n", " ") + step.sql + "commit;")
