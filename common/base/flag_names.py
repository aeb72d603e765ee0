#!/usr/bin/env python3
"""Lists the flags of all processes for variables.c: flag_names.py OUTPUT CONFIG.DEF...

The processes often share one environment, so each must know the variables of the others.
"""
import re
import sys
from pathlib import Path


def main() -> None:
    tables = "".join(Path(path).read_text(encoding="utf-8") for path in sys.argv[2:])
    rows = re.findall(r'^OPTION\(\s*\w+,\s*\w+,\s*("[a-z0-9-]+"),\s*(?:"[^"]*"|\w+),\s*("[^"]*"|NULL)', tables, re.M)
    if len(rows) != len(re.findall(r"^OPTION\(", tables, re.M)):
        sys.exit("flag_names.py: a row of a config.def cannot be read")
    Path(sys.argv[1]).write_text("".join(f"{{{flag}, {argument}}},\n" for flag, argument in rows), encoding="utf-8")


main()
