"""mutate_runs.py BUILD_DIRECTORY PATCH...: prints `NAME ARGUMENTS` for each `run:` line that selects no test."""
import re
import sys
from pathlib import Path

from test_plan import choose, read_tests

tests = read_tests(Path(sys.argv[1]))
for patch in map(Path, sys.argv[2:]):
    for line in re.findall(r"^run: (.*)", patch.read_text(), re.M):
        if not choose(tests, set(re.findall(r"--suite (\S+)", line)), set(), "".join(re.findall(r"--filter (\S+)", line))):
            print(patch.stem, line)
