#!/usr/bin/env python3
"""Measures what a blind hunt finds.

Usage: ci/hunts.py STORMGLASS simulated|local BUDGET SEED [PATTERN]

Each seeded bug that matches PATTERN gets one hunt, with only its target and its name. The script reads the bug's
entry to know its anomalies and the option without which it is refused. A bug counts as found by one of them.
"""

import fnmatch
import json
import re
import shlex
import statistics
import subprocess
import sys
import tempfile
from typing import Any

TIMEOUT_SECONDS = 7200


def call(words: list[str]) -> subprocess.CompletedProcess[str]:
    command = [sys.argv[1], *words, "--json"]
    return subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)


def hunt(entry: dict[str, Any], out: str) -> float | None:
    """Prints the result for a bug, and returns the seconds to its anomaly."""
    fields = {name: value for field in entry["more"] for name, value in field.items()}
    names = fields["anomaly"].split(":")[0].split("|")
    words = ["hunt", shlex.split(fields["run"])[2], "--bug", entry["name"], "--first=" + ",".join(names), "--no-shrink"]
    words += ["--backend", sys.argv[2], "--budget", sys.argv[3], "--seed", sys.argv[4], "--quiet", "--out", out]
    done = call(words)
    if needed := re.search(r"does not apply to .*; use --opt (\S+)", done.stderr):
        done = call([*words, "--opt", needed[1]])
    if not done.stdout:
        sys.exit(f"{shlex.join(words)}: {done.stderr}")
    results = json.loads(done.stdout)
    times: list[float] = [it["seconds"] for it in results["findings"] if set(it["anomalies"]) & set(names)]
    outcome = f"{min(times):6.1f} s" if times else "  missed"
    findings = "; ".join(it["fingerprint"] for it in results["findings"])
    print(f"{entry['name']:34} {outcome} {results['runs']:5} runs  {findings}", flush=True)
    return min(times, default=None)


def main() -> None:
    if len(sys.argv) not in (5, 6):
        sys.exit(__doc__)
    patterns = (sys.argv[5:] or ["*"])[0].split(",")
    entries = json.loads(call(["list", "bugs"]).stdout)["bugs"]
    bugs = [entry for entry in entries if any(fnmatch.fnmatch(entry["name"], pattern) for pattern in patterns)]
    with tempfile.TemporaryDirectory() as out:
        found = [seconds for bug in bugs if (seconds := hunt(bug, out)) is not None]
    print(f"found {len(found)} of {len(bugs)}; median {statistics.median(found or [0]):.1f} s")


if __name__ == "__main__":
    main()
