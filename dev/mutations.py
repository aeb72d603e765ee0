"""Reads the rows of tests/mutations for dev/mutate. docs/internals/testing.md describes a row."""
import argparse
import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from test_plan import ROOT, Test, cases_in, choose, parser_of_choice, read_tests, refuse

ROW = re.compile(r"(\w+): (.+)\n((?:run: .+\n)+)((?:in: \S+\n(?:[-+ ].*\n)+)+)")


@dataclass(frozen=True)
class Edit:
    """Replaces whole lines of a file."""

    path: str
    old: str
    new: str


@dataclass(frozen=True)
class Mutation:
    name: str
    sentence: str
    runs: list[str]
    edits: list[Edit]
    file: Path
    row: str


class OutOfDate(Exception):
    pass


def lines_marked(marks: str, lines: str) -> str:
    return "".join(re.findall(rf"^[{marks}](.*\n)", lines, re.M))


def read_mutations() -> dict[str, Mutation]:
    mutations: dict[str, Mutation] = {}
    for path in (ROOT / "tests/mutations").rglob("*.txt"):
        file = path.relative_to(ROOT)
        for row in re.findall(r"(?:.+\n)+", path.read_text() + "\n"):
            parts = ROW.fullmatch(row)
            if not parts:
                refuse(f"{file}: this row needs `NAME: SENTENCE`, `run:` lines, then `in: FILE` and lines with - or +:\n{row}")
            name, sentence, runs, edits = parts.groups()
            if name in mutations:
                refuse(f"{file}: {mutations[name].file} has a mutation {name} already")
            mutations[name] = Mutation(name, sentence, re.findall(r"run: (.+)", runs), [
                Edit(source, lines_marked("- ", lines), lines_marked("+ ", lines))
                for source, lines in re.findall(r"in: (\S+)\n((?:[-+ ].*\n)+)", edits)], file, row)
    return dict(sorted(mutations.items()))


def mutated_files(mutation: Mutation, tree: Path) -> dict[Path, str]:
    """The new text of each file that the mutation changes in this copy of the checkout."""
    texts: dict[Path, str] = {}
    for edit in mutation.edits:
        path = tree / edit.path
        if not path.is_file():
            raise OutOfDate(f"{mutation.file}: there is no {edit.path}")
        text = texts.get(path) or path.read_text()
        places = [found.start() for found in re.finditer(f"^(?={re.escape(edit.old)})", text, re.M)]
        if len(places) != 1:
            raise OutOfDate(f"{mutation.file}: {edit.path} must have its lines once, but has them {len(places)} times")
        texts[path] = text[:places[0]] + edit.new + text[places[0] + len(edit.old):]
    return texts


def sources_of(run: str, tests: list[Test]) -> set[Path]:
    """The files of the tests that a `run:` line selects, and the fixtures that are compiled with them."""
    parser = parser_of_choice()
    parser.add_argument("--seed", "--seeds")
    flags = parser.parse_intermixed_args(run.split())
    chosen = choose(tests, flags.paths, set(flags.suite), set(flags.without), flags.filter)
    return {source for test in chosen for source in set(test.sources) - test.omitted
            if not cases_in(source) or any(flags.filter in name for name in cases_in(source))}


def git(*arguments: str) -> str:
    return subprocess.run(["git", "-C", ROOT, *arguments], stdout=subprocess.PIPE, text=True, check=False).stdout


def changed_since(commit: str, mutations: list[Mutation], tests: list[Test]) -> list[Mutation]:
    """Those whose row, source or test differs from that commit's."""
    changed = {ROOT / name for name in git("diff", "--name-only", "--no-renames", commit, "--").splitlines()}
    earlier_rows = git("grep", "-h", "", commit, "--", "tests/mutations")
    return [mutation for mutation in mutations if mutation.row not in earlier_rows
            or any(ROOT / edit.path in changed for edit in mutation.edits)
            or any(sources_of(run, tests) & changed for run in mutation.runs)]


def problem_of(mutation: Mutation, tests: list[Test]) -> str:
    """The outcome of a check and its reason, with a tab between them."""
    try:
        mutated_files(mutation, ROOT)
    except OutOfDate as problem:
        return f"OUT OF DATE\t{problem}"
    return next((f"NO TEST\t{run}" for run in mutation.runs if not sources_of(run, tests)), "applies\t")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("action", choices=["list", "check", "runs", "apply"], help="apply changes the current directory")
    parser.add_argument("names", nargs="*", help="without any: all mutations")
    parser.add_argument("--build", type=Path, help="a configured build directory, for check and --changed")
    parser.add_argument("--changed", metavar="COMMIT")
    flags = parser.parse_args()
    known = read_mutations()
    mutations = [known[name] for name in flags.names or known]
    tests = read_tests(flags.build) if flags.build else []
    for mutation in changed_since(flags.changed, mutations, tests) if flags.changed else mutations:
        if flags.action == "list":
            print(f"{mutation.name:24} {mutation.sentence}")
        elif flags.action == "check":
            print(f"{mutation.name}\t{problem_of(mutation, tests)}")
        elif flags.action == "runs":
            print(*mutation.runs, sep="\n")
        else:
            for path, text in mutated_files(mutation, Path.cwd()).items():
                path.write_text(text)


if __name__ == "__main__":
    try:
        main()
    except OutOfDate as problem:
        sys.exit(str(problem))
