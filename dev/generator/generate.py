"""Writes or checks the generated files. dev/generate runs it, once for each source."""
import argparse
import difflib
import json
import re
import subprocess
import sys
from pathlib import Path

import installed
import samples
import signatures
import tables
from database import query

ROOT = Path(__file__).resolve().parents[2]
FILES_WITH_PARTS = ("docs/reference/*.md", "schema/**/*.sql", "console/rules.js", "cli/console/console_request.c")


def from_parts(printer: str) -> dict[Path, str]:
    """A part stands between a comment with its name and a comment "end"."""
    files = {path: path.read_text() for pattern in FILES_WITH_PARTS for path in ROOT.glob(pattern)}
    comment = r"^ *(?:<!--|--|//) {}(?: -->)?\n"
    for name in subprocess.check_output([printer], text=True).splitlines():
        part = subprocess.check_output([printer, name], text=True)
        place = re.compile(comment.format(re.escape(name)) + "(.*?)" + comment.format("end"), re.M | re.S)
        found = {path: match for path, text in files.items() if (match := place.search(text))}
        if not found:
            sys.exit(f'error: no comments "{name}" and "end" in {", ".join(FILES_WITH_PARTS)}. '
                     "Restore them, or remove the part from dev/generator/print_part.c.")
        for path, match in found.items():
            files[path] = files[path][:match.start(1)] + part + files[path][match.end(1):]
    return files


def from_database(url: str) -> dict[Path, str]:
    page = ROOT / "docs/reference/sql.md"
    overview = ROOT / "docs/setup/installed.md"
    return {
        page: signatures.render(url, page.read_text()),
        ROOT / "schema/tables.sql": tables.render(url),
        ROOT / "tests/system/hostile/rights.txt": query(url, (ROOT / "tests/system/hostile/rights.sql").read_text()),
        ROOT / "schema/samples.md": samples.render(url),
        overview: installed.render(url, overview.read_text()),  # after the samples, which show the ids of tables
    }


def from_benchmarks(node: str) -> dict[Path, str]:
    script = """import { renderDocs } from './bench/report/docs.mjs';
                import { readFileSync } from 'node:fs';
                const results = JSON.parse(readFileSync('bench/results.json', 'utf8'));
                console.log(JSON.stringify(renderDocs('./', results)));"""
    files = json.loads(subprocess.check_output([node, "--input-type=module", "-e", script], cwd=ROOT))
    return {ROOT / name: text for name, text in files.items()}


def main() -> None:
    sources = {"parts": from_parts, "database": from_database, "benchmarks": from_benchmarks}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("source", choices=sources)
    parser.add_argument("address", help="the path of print-part or of node, or the URL of a migrated database")
    parser.add_argument("--check", action="store_true")
    arguments = parser.parse_args()

    stale = []
    for path, text in sorted(sources[arguments.source](arguments.address).items()):
        name = str(path.relative_to(ROOT))
        present = path.read_text() if path.exists() else ""
        if present == text:
            continue
        if arguments.check:
            stale.append(name)
            sys.stdout.writelines(difflib.unified_diff(present.splitlines(True), text.splitlines(True), name, name))
        else:
            path.write_text(text)
            print(f"wrote {name}")
    if stale:
        sys.exit(f"error: out of date: {', '.join(stale)}. Run dev/generate.")


if __name__ == "__main__":
    main()
