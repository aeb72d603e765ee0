"""Merges the output of dev/mutate, on standard input, into the table of docs/guarantees.md. Other rows keep their results."""
import re
import sys
from pathlib import Path

root = Path(__file__).resolve().parent.parent
document = root / "docs/guarantees.md"
before, table, after = re.split(r"(?<=<!-- mutations -->)|(?=<!-- /mutations -->)", document.read_text())

results = dict(re.findall(r"^\| `(\w+)` \|.*\| (.*) \|$", table, re.M))
for name, word, tests in re.findall(r"^(\w+) +(noticed|NOT NOTICED|NO \w+|OUT OF DATE) +(.*)$", sys.stdin.read(), re.M):
    first = tests if tests.startswith("--") else tests.split()[0]
    results[name] = f"`{first}`" if word == "noticed" else f"**{word}**"

rows = [(patch.stem, patch.read_text().split("\n")[0], results.get(patch.stem, "**NOT RUN**"))
        for patch in sorted(root.glob("tests/mutations/*.patch"))]
noticed = sum(result.startswith("`") for _, _, result in rows)
document.write_text("\n".join([
    before,
    f"<details><summary>{len(rows)} mutations: {noticed} noticed, {len(rows) - noticed} not</summary>\n",
    "| mutation | what goes wrong | a test that failed |\n|---|---|---|",
    *(f"| `{name}` | {sentence} | {result} |" for name, sentence, result in rows),
    "\n</details>",
    after]))
