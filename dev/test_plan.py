"""Chooses among the tests of tests/meson.build, for dev/test and dev/mutate. The build directory only needs to be configured.

Prints a line for each test to run (`test NAME`), each target that they need (`build FILE`), each of their other needs (`need NAME`),
each of their files in C that was not chosen (`omit FILE`), how many tests are in the programs that only --long would run (`long N`),
and in those that `--without slow` leaves out (`slow N`). With --list, it prints the names of the tests to run."""
import argparse
import functools
import json
import os
import re
import sys
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NoReturn

ROOT = Path(__file__).resolve().parent.parent
TESTS = ROOT / "tests"
LEVELS = {"unit", "integration", "e2e", "browser"}
# The source folders that have tests in other folders of tests/ than the one of their name.
TESTED_IN = {
    "cli/contract": "schema/contract",
    "cli/tenant": "schema/tenants",
    "cli/worker": "schema/workers",
    "common/broker": "dispatcher/broker",
    "common/webhook": "dispatcher/webhook",
    "console": "cli/console",
    "dispatcher/lane": "dispatcher/sim",
    "examples": "system/examples client/browser",
    "gateway/stream": "gateway/sim",
    "migrations": "cli/migrate system/restore release/upgrade",
    "packaging": "release/package",
    "schema/access": "system/hostile",
    "schema/apply": "cli/apply",
    "schema/housekeeping": "dispatcher",
    "schema/index": "dispatcher/index cli/index",
    "schema/jobs": "relay dispatcher",
    "schema/options": "cli",
    "schema/portal": "portal",
    "schema/publish": "schema/capture",
    "schema/routing": "relay schema/values",
    "schema/subscribe": "cli dispatcher/webhook",
}


@dataclass(frozen=True)
class Test:
    """One process of `meson test`. A script's name is its path from tests/."""

    name: str
    command: str
    suites: frozenset[str]
    needs: frozenset[str]
    sources: tuple[Path, ...]
    files: frozenset[Path]  # those with its tests, which a path can choose
    omitted: frozenset[Path] = frozenset()  # of these

    @property
    def program(self) -> str:
        """The name without the number of its share."""
        return re.sub(r"-\d+$", "", self.name)

    def cases(self, wanted: str) -> list[str]:
        """The names of its tests that contain this text."""
        return [name for source in self.sources if source not in self.omitted for name in cases_in(source) if wanted in name]


@functools.cache
def text_of(source: Path) -> str:
    return source.read_text()


@functools.cache
def cases_in(source: Path) -> list[str]:
    found = re.findall(r"^(?:START_TEST\((\w+)|test(?:EachLogin)?\('((?:[^'\\]|\\.)+)')", text_of(source), re.M)
    return [in_c or in_javascript for in_c, in_javascript in found]


def read_tests(build: Path) -> list[Test]:
    targets = json.loads((build / "meson-info/intro-targets.json").read_text())
    compiled = {target["filename"][0]: [name for group in target["target_sources"] for name in group.get("sources", [])]
                for target in targets}
    tests = []
    for test in json.loads((build / "meson-info/intro-tests.json").read_text()):
        program, *arguments = test["cmd"]
        sources = tuple((build / name).resolve() for name in compiled.get(program, arguments) if name.endswith((".c", ".mjs")))
        files = [source for source in sources if "START_TEST(" in text_of(source)] if program in compiled else [TESTS / test["name"]]
        tests.append(Test(test["name"], program, frozenset(suite.split(":")[1] for suite in test["suite"]),
                          frozenset(test["env"]["ROWBELL_TEST_NEEDS"].split()), sources, frozenset(files)))
    return tests


def targets_for(build: Path, running: list[Test]) -> list[str]:
    """What a plain build makes, without the test programs that do not run."""
    commands = {test.command for test in running}
    targets = json.loads((build / "meson-info/intro-targets.json").read_text())
    return [os.path.relpath(file, build) for target in targets if target["build_by_default"] for file in target["filename"]
            if file in commands or not target["name"].startswith("test-")]


def folders_for(source: Path) -> list[Path]:
    """The folders with the tests of a source, given from the root. One that has none shares those of the folder above it."""
    if not source.parts:
        return []
    top, *rest = source.parts
    folders = [TESTS / name for name in TESTED_IN.get(str(source), "").split()]
    if folders or (TESTS / source).is_dir():
        return [*folders, TESTS / source, TESTS.joinpath(top, "unit", *rest)]
    return folders_for(source.parent)


def files_at(word: str, tests: list[Test]) -> set[Path]:
    """The test files that a path stands for. It begins at the current directory, at the root or at tests/."""
    known = {file for test in tests for file in test.files}
    paths = (Path(base, word).resolve() for base in (Path.cwd(), ROOT, TESTS))
    path = next((path for path in paths if path.is_relative_to(ROOT) and (path.exists() or path in known)), None)
    if not path:
        refuse(f"{word}: there is no such file or folder")

    def below(*folders: Path) -> set[Path]:
        beginnings = tuple(f"{folder}/" for folder in folders)
        return {file for file in known if f"{file}/".startswith(beginnings)}

    if not path.is_relative_to(TESTS):
        return below(*folders_for(path.relative_to(ROOT)))
    # A file without tests, such as a main.c, stands for the programs that it is compiled into, or else for its folder.
    return (below(path) or {file for test in tests if path in test.sources for file in test.files}
            or (below(path.parent) if path.is_file() else set()))


def suites_of(tests: list[Test]) -> set[str]:
    return {"cluster", "compose"}.union(*(test.suites for test in tests)) - {"named", "repeated"}


def choose(tests: list[Test], paths: list[str], suites: set[str], without: set[str], wanted: str) -> list[Test]:
    """The tests that are at one of the paths and in one of the suites. `without` has suites and paths."""
    asked = [files_at(path, tests) for path in paths]
    usual = {file for test in tests if "named" not in test.suites for file in test.files}
    by_name = set().union(*(files for files in asked if not files & usual))
    files = set().union(*asked or (test.files for test in tests))
    files = files.difference(*(files_at(path, tests) for path in without - suites_of(tests)))

    def is_asked_for(test: Test) -> bool:
        if "named" in test.suites and not (test.suites & suites - LEVELS or test.files & by_name):
            return False
        return bool(test.files & files) and (not suites or bool(test.suites & suites)) and not test.suites & without

    chosen = [replace(test, omitted=test.files - files) for test in tests if is_asked_for(test)]
    return [test for test in chosen if not wanted or test.cases(wanted)]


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


def parser_of_choice() -> argparse.ArgumentParser:
    """Reads the arguments of dev/test that choose tests."""
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("paths", nargs="*")
    parser.add_argument("--suite", action="append", default=[])
    parser.add_argument("--without", action="append", default=[])
    parser.add_argument("--filter", default="")
    return parser


def main() -> None:
    parser = parser_of_choice()
    parser.add_argument("--build", type=Path, required=True)
    parser.add_argument("--long", action="store_true")
    parser.add_argument("--list", action="store_true")
    flags = parser.parse_intermixed_args()
    build = flags.build.resolve()
    tests = read_tests(build)

    # A misspelt name must not look like a run in which nothing failed.
    known = " ".join(sorted(suites_of(tests)))
    for suite in set(flags.suite) - suites_of(tests):
        refuse(f"--suite {suite}: there is no such suite; there are: {known}. Choose other tests by a path, as in dev/test relay")
    for path in flags.paths:
        if not files_at(path, tests):
            refuse(f"{path}: it has no tests that a path can choose. tests/README.md maps them, and dev/test --help names the suites")
    chosen = choose(tests, flags.paths, set(flags.suite), set(flags.without), flags.filter)
    if flags.filter and not chosen and not flags.list:
        refuse(f"--filter {flags.filter}: no test of {' '.join(flags.paths + flags.suite) or 'any suite'} has this in its name; "
               "dev/test --list shows their names")
    running = [test for test in chosen if flags.long or is_short(test, set(flags.suite))]

    if flags.list:
        lines = [f"{re.sub('-(owner|no-roles)$', '', test.program)} {name}" for test in running for name in test.cases(flags.filter)]
    else:
        lines = [f"test {test.name}" for test in running]
        lines += [f"build {target}" for target in targets_for(build, running) if running]
        lines += sorted(f"need {need}" for test in running for need in test.needs)
        lines += sorted(f"omit {os.path.relpath(file, build)}" for test in running for file in test.omitted)  # as in __FILE__
        with_long, with_slow = (choose(tests, flags.paths, set(flags.suite), set(flags.without) - {suite}, flags.filter)
                                for suite in ("long", "slow"))
        lines += [f"long {count_cases(with_long, running, flags.filter)}", f"slow {count_cases(with_slow, chosen, flags.filter)}"]
    for line in dict.fromkeys(lines):
        print(line)


if __name__ == "__main__":
    main()
