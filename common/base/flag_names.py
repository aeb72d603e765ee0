#!/usr/bin/env python3
"""Lists the flags of all processes for variables.c: flag_names.py OUTPUT CONFIG.DEF...

The processes often share one environment, so each must know the variables of the others.
"""
import re
import sys
from pathlib import Path


def main() -> None:
    lines = []
    for path in map(Path, sys.argv[2:]):
        table = path.read_text(encoding="utf-8")
        rows = re.findall(r'^OPTION\(\s*\w+,\s*\w+,\s*("[a-z0-9-]+"),\s*(?:"[^"]*"|\w+),\s*("[^"]*"|nullptr)', table, re.M)
        if len(rows) != len(re.findall(r"^OPTION\(", table, re.M)):
            sys.exit(f"flag_names.py: a row of {path} cannot be read")
        lines += [f'{{{flag}, {argument}, "{path.parent.name}"}},\n' for flag, argument in rows]
    Path(sys.argv[1]).write_text("".join(lines), encoding="utf-8")


main()
