#!/usr/bin/env python3
"""test_summary.py RUN_DIRECTORY [MESON_LOGS [DURATIONS]]: shows what failed and what was skipped, then
`N passed, N failed, N skipped`; status 1 if any failed.
MESON_LOGS is a pattern. Tests that ran more than once (dev/test --stress) are counted each time. Those that failed are listed
at the end, with why and how often."""
import collections
import glob
import json
import os
import re
import sys

run = sys.argv[1]
meson_logs = sys.argv[2] if len(sys.argv) > 2 else ""
durations = int(sys.argv[3]) if len(sys.argv) > 3 else 0
passed = failed = 0
runs = collections.Counter()  # of each program
often = collections.Counter()  # failures of each test
times = []  # seconds and test
reasons = {}  # why it failed the last time
skips = collections.defaultdict(collections.Counter)  # for each reason, the tests


def note_skips(program, output):
    """Reads `SKIP KIND NAME: WHY`. A `case` never started, a `test` ended early, a `part` is one check of a test that went on.
    Returns the number that ended early, since Check counts these as passed."""
    found = re.findall(r"^SKIP (case|test|part) (\S+): (.*)$", output, re.M)
    for kind, test, why in found:
        skips[why][("part of " if kind == "part" else "") + f"{program} {test}".strip()] += 1
    return sum(kind == "test" for kind, _, _ in found)


def show(heading, text):
    print(f"--- {heading}")
    print("\n".join(text.strip().split("\n")[-120:]))


def note_tap(program, text, ended_well):
    """Reads the output of Node's test runner. Returns how many tests passed and failed."""
    counts = {name: int(count) for name, count in re.findall(r"^# (tests|pass|fail|cancelled) (\d+)$", text, re.M)}
    bad = max(counts.get("fail", 0) + counts.get("cancelled", 0), not (counts and ended_well))
    runs[program] += 1
    for name, why in re.findall(r"^\s*ok \d+ - (.*) # SKIP ?(.*)$", text, re.M):
        if why != "test name does not match pattern":  # --filter
            skips[why or "no reason given"][name] += 1
    for name in re.findall(r"^\s*not ok \d+ - (.*)$", text, re.M) or ["it did not end as it should"] * bad:
        often[program, name] += 1
    # A report ends at the indentation of its start. The diff of an assertion has deeper lines of three dots.
    failures = list(re.finditer(r"^ *not ok \d+ - (.*)\n(?:( +)---\n((?:.*\n)*?)\2\.\.\.\n)?", text, re.M))
    for name, report in (failure.group(1, 3) for failure in failures if failure[3]):
        lines = re.findall(r"\.test\.mjs(:\d+)", report.partition("stack:")[2])
        error = report.partition("error:")[2].partition(" code: ")[0].replace("|-", "", 1)
        reasons[program, name] = " ".join(lines[-1:] + error.split())[:200]
    for name, milliseconds in re.findall(r"^(?:not )?ok \d+ - (.*)\n  ---\n  duration_ms: ([\d.]+)", text, re.M):
        times.append((float(milliseconds) / 1000, f"{program} {name}"))
    for line in re.findall(r"^\s*# SHOW (.*)$", text, re.M):  # a diagnostic that is worth reading also after a success
        print(line)
    if bad:
        show(program, "".join(failure[0] for failure in failures) or text)
    return counts.get("pass", 0), bad


for path in sorted(glob.glob(meson_logs)):
    with open(path, encoding="utf-8", errors="replace") as log:
        tests = [json.loads(line) for line in log]
    for test in tests:
        name = test["name"].split(" / ")[-1]
        output = (test.get("stdout") or "") + (test.get("stderr") or "")
        if test["result"] == "INTERRUPT" and any(other["result"] in ("FAIL", "TIMEOUT") for other in tests):  # --fail-fast
            skips["after a failure"][name] += 1
            continue
        if test["command"][-1].endswith(".mjs"):
            good, bad = note_tap(name, output, test["result"] == "OK")
            passed += good
            failed += bad
            continue
        sums = re.findall(r"^\d+%: Checks: (\d+), Failures: (\d+), Errors: (\d+)$", output, re.M)
        # A script ends with a line like ours, or counts as one test.
        sums = sums or [(int(good) + int(bad), bad, 0) for good, bad in re.findall(r"^(\d+) passed, (\d+) failed", output, re.M)]
        sums = sums or [(test["result"] == "OK", 0, 0)]
        bad = sum(int(failures) + int(errors) for _, failures, errors in sums)
        passed += sum(int(checks) for checks, _, _ in sums) - bad - note_skips(re.sub(r"-\d+$", "", name), output)
        broken = test["result"] != "OK" and bad == 0  # crashed, or ran out of time, before it could count
        failed += bad + broken
        runs[name] += 1
        if bad or broken:
            show(f"{test['name']}: {test['result']} in {test['duration']:.1f} s", output)
        # Check marks a failure with F, a crash with E, and either with S if it happened in a fixture.
        cases = re.findall(r"([^/\s]*:-?\d+):[FES]:[^:]*:([^:]*):\S+ (.*)", output)
        unnamed = [("", "it did not end as it should", " ".join([test["result"], *output[-150:].split()]))]
        for line, case, why in cases or unnamed * bool(bad or broken):
            often[name, case] += 1
            reasons[name, case] = f"{line}: {why}"[:200]

for tap in sorted(glob.glob(os.path.join(run, "node-*.tap"))):  # of dev/cluster and dev/compose
    with open(tap, encoding="utf-8", errors="replace") as log:
        good, bad = note_tap("JavaScript", log.read(), True)
    passed += good
    failed += bad

# Long and slow tests could run here, so they are not skips. Some are in programs that ran, and dev/test has counted the others.
long, slow = (sum(skips.pop(why, {}).values()) for why in ("needs --long", "slow, see .ci/release"))
left_out = os.path.join(run, "left_out.txt")
if os.path.exists(left_out):
    with open(left_out, encoding="utf-8") as log:
        more_long, more_slow = map(int, log.read().split())
    long += more_long
    slow += more_slow

# What our programs logged in the tests that failed: the others removed theirs.
logs = os.path.join(run, "logs")
for name in sorted(os.listdir(logs))[:10] if failed else []:
    with open(os.path.join(logs, name), encoding="utf-8", errors="replace") as log:
        lines = log.read().strip().split("\n")
    report = next((i for i, line in enumerate(lines) if "ERROR: AddressSanitizer" in line or ": runtime error: " in line), None)
    shown = lines[-30:] if report is None else lines[report : report + 30]
    print(f"--- {name}, {'last ' if report is None else 'from the report of the sanitizer on, '}{len(shown)} lines")
    print("\n".join(shown))

for path in glob.glob(os.path.join(run, "times", "*.xml")):
    with open(path, encoding="utf-8", errors="replace") as log:
        found = re.findall(r"<id>([^<]*)</id>\s*<iteration>\d*</iteration>\s*<duration>([\d.]+)</duration>", log.read(), re.S)
    times += [(float(seconds), f"{os.path.basename(path).rsplit('-', 1)[0]} {case}") for case, seconds in found]
for seconds, test in sorted(times, reverse=True)[:durations]:
    print(f"{seconds:8.2f} s  {test}")

if long:
    print(f"left out: --long has at least {long} more tests")
if slow:
    print(f"left out: at least {slow} slow tests, see .ci/release")
for why, names in sorted(skips.items()):
    print(f"skipped {names.total()} ({why}): {min(names)}" + (f" and {len(names) - 1} more" if len(names) > 1 else ""))
skipped = sum(names.total() for names in skips.values())
for (name, case), failures in often.most_common():
    count = f" {failures} of {runs[name]} times" if runs[name] > 1 else ""
    print(f"failed{count}: {name} {case} {reasons.get((name, case), '')}".rstrip())
if passed + failed + skipped + long + slow == 0:
    print("no test was selected")
print(f"{passed} passed, {failed} failed, {skipped} skipped")
sys.exit(1 if failed or passed + skipped + long + slow == 0 else 0)
