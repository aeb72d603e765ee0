"""Chooses among the rows of tests/meson.build, for dev/test and dev/mutate. The build directory only needs to be configured.

Prints a line for each test to run (`test NAME`), each of their needs (`need NAME`), how many tests are in the programs that only --long
would run (`long N`), and in those that `--without slow` leaves out (`slow N`). With --list, it prints the names of the tests to run."""
import argparse
import functools
import json
import re
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import NoReturn

LEVELS = {"unit", "integration", "e2e", "browser"}


@dataclass(frozen=True)
class Test:
    """One process of `meson test`."""

    name: str
    suites: frozenset[str]
    needs: frozenset[str]
    sources: tuple[Path, ...]

    @property
    def program(self) -> str:
        """The name without the number of its share."""
        return re.sub(r"-\d+$", "", self.name)

    def cases(self, wanted: str) -> list[str]:
        """The names of its tests that contain this text."""
        return [name for source in self.sources for name in cases_in(source) if wanted in name]


@functools.cache
def cases_in(source: Path) -> list[str]:
    found = re.findall(r"^(?:START_TEST\((\w+)|test(?:EachLogin)?\('((?:[^'\\]|\\.)+)')", source.read_text(), re.M)
    return [in_c or in_javascript for in_c, in_javascript in found]


def read_tests(build: Path) -> list[Test]:
    targets = json.loads((build / "meson-info/intro-targets.json").read_text())
    sources = {target["filename"][0]: [name for group in target["target_sources"] for name in group.get("sources", [])]
               for target in targets}
    return [Test(test["name"], frozenset(suite.split(":")[1] for suite in test["suite"]),
                 frozenset(test["env"]["ROWBELL_TEST_NEEDS"].split()),
                 tuple(build / name for name in sources.get(test["cmd"][0], test["cmd"][1:]) if name.endswith((".c", ".mjs"))))
            for test in json.loads((build / "meson-info/intro-tests.json").read_text())]


def choose(tests: list[Test], suites: set[str], without: set[str], wanted: str) -> list[Test]:
    def is_asked_for(test: Test) -> bool:
        if "named" in test.suites:
            return bool(test.suites & suites - LEVELS)
        return not suites or bool(test.suites & suites)

    return [test for test in tests if is_asked_for(test) and not test.suites & without and (not wanted or test.cases(wanted))]


def is_short(test: Test, suites: set[str]) -> bool:
    """A run as a restricted login repeats tests, so it counts as long unless that login was asked for."""
    return "long" not in test.suites and ("repeated" not in test.suites or bool(test.suites & suites & {"owner_login", "no_roles"}))


def count_cases(tests: list[Test], running: list[Test], wanted: str) -> int:
    """The tests in the programs that do not run. Shares and logins repeat a program's sources, which count once."""
    programs = {test.sources or test.name: test for test in tests}
    for test in running:
        programs.pop(test.sources or test.name, None)
    return sum(len(test.cases(wanted)) or 1 for test in programs.values())


def refuse(problem: str) -> NoReturn:
    print(f"error: {problem}", file=sys.stderr)
    sys.exit(2)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path)
    parser.add_argument("--suite", action="append", default=[])
    parser.add_argument("--without", action="append", default=[])
    parser.add_argument("--filter", default="")
    parser.add_argument("--long", action="store_true")
    parser.add_argument("--list", action="store_true")
    flags = parser.parse_args()
    tests = read_tests(flags.build)

    # A misspelt name must not look like a run in which nothing failed.
    known = sorted({"cluster", "compose"}.union(*(test.suites for test in tests)) - {"named", "repeated"})
    for suite in flags.suite + flags.without:
        if suite not in known:
            refuse(f"--suite {suite}: there is no such suite; there are: {' '.join(known)}")
    chosen = choose(tests, set(flags.suite), set(flags.without), flags.filter)
    if flags.filter and not chosen and not flags.list:
        refuse(f"--filter {flags.filter}: no test of {' '.join(flags.suite) or 'any suite'} has this in its name; "
               "dev/test --list shows their names")
    running = [test for test in chosen if flags.long or is_short(test, set(flags.suite))]

    if flags.list:
        lines = [f"{re.sub('-(owner|no-roles)$', '', test.program)} {name}" for test in running for name in test.cases(flags.filter)]
    else:
        lines = [f"test {test.name}" for test in running]
        lines += sorted(f"need {need}" for test in running for need in test.needs)
        with_long, with_slow = (choose(tests, set(flags.suite), set(flags.without) - {suite}, flags.filter) for suite in ("long", "slow"))
        lines += [f"long {count_cases(with_long, running, flags.filter)}", f"slow {count_cases(with_slow, chosen, flags.filter)}"]
    for line in dict.fromkeys(lines):
        print(line)


if __name__ == "__main__":
    main()
