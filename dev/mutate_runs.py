"""mutate_runs.py BUILD_DIRECTORY PATCH...: prints `NAME ARGUMENTS` for each `run:` line that selects no test.

Reads the names of tests from their sources, so the build directory only needs to be configured."""
import functools
import json
import re
import sys
from pathlib import Path

info = Path(sys.argv[1]) / "meson-info"
tests = json.loads((info / "intro-tests.json").read_text())
targets = json.loads((info / "intro-targets.json").read_text())


@functools.cache
def test_names(suite):
    programs = {test["cmd"][0] for test in tests if f"rowbell:{suite}" in test["suite"]}
    sources = list((Path(__file__).parent.parent / "tests").glob(f"**/{suite}/*.test.mjs"))
    for target in targets:
        if target["filename"][0] in programs:
            sources += [Path(name) for group in target["target_sources"] for name in group.get("sources", [])]
    text = "".join(source.read_text() for source in sources if source.exists())
    return re.findall(r"^(?:START_TEST\(|test\(')([^')]+)", text, re.M)


for patch in map(Path, sys.argv[2:]):
    for line in re.findall(r"^run: (.*)", patch.read_text(), re.M):
        wanted = "".join(re.findall(r"--filter (\S+)", line))
        if not any(wanted in name for suite in re.findall(r"--suite (\S+)", line) for name in test_names(suite)):
            print(patch.stem, line)
