#!/usr/bin/env python3
"""Measures what a blind hunt finds, and exits with 1 if it finds nothing. ci/measure/figures.py has the floors.

Usage: ci/measure/hunts.py STORMGLASS simulated|local|known BUDGET SEED [PATTERNS]

simulated, local  Each seeded bug gets one hunt on that backend, with only its target, its name, and the option without
                  which it is refused.
known             Each case of ci/suites/real.toml gets one hunt on real nodes, with only its target and its options.

PATTERNS are globs for the names, separated by commas. A failure counts as found by one of its own anomalies.
"""

import fnmatch
import itertools
import json
import re
import shlex
import statistics
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

KNOWN_FAILURES = Path(__file__).resolve().parents[1] / "suites/real.toml"
MODES = ("simulated", "local", "known")
TIMEOUT_SECONDS = 7200


@dataclass
class Failure:
    name: str
    anomalies: list[str]
    # The target and the flags that its hunt gets.
    words: list[str]


def call(program: str, words: list[str]) -> subprocess.CompletedProcess[str]:
    command = [program, *words, "--json"]
    return subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)


def seeded_bugs(program: str, backend: str) -> Iterator[Failure]:
    for entry in json.loads(call(program, ["list", "bugs"]).stdout)["bugs"]:
        fields = {name: value for field in entry["more"] for name, value in field.items()}
        target = shlex.split(fields["run"])[2]
        anomalies = fields["anomaly"].split(":")[0].split("|")
        yield Failure(entry["name"], anomalies, [target, "--bug", entry["name"], "--backend", backend])


def known_failures() -> Iterator[Failure]:
    for case in tomllib.loads(KNOWN_FAILURES.read_text())["case"]:
        run = shlex.split(case["run"])
        values = [value for flag, value in itertools.pairwise(run) if flag == "--opt"]
        # Only one workload has `group-size`, so that option would give the workload away.
        options = [f"--opt={value}" for value in values if not value.startswith("group-size=")]
        yield Failure(case["name"], case["expect"].removeprefix("invalid:").split("|"), [run[0], *options])


def select(program: str, mode: str, patterns: list[str]) -> list[Failure]:
    failures = known_failures() if mode == "known" else seeded_bugs(program, mode)
    return [it for it in failures if any(fnmatch.fnmatch(it.name, pattern) for pattern in patterns)]


def results_of(program: str, arguments: list[str]) -> dict[str, Any]:
    """Returns the JSON of one hunt."""
    with tempfile.TemporaryDirectory() as out:
        words = ["hunt", *arguments, "--no-shrink", "--quiet", "--out", out]
        done = call(program, words)
        if needed := re.search(r"does not apply to .*; use --opt (\S+)", done.stderr):
            done = call(program, [*words, "--opt", needed[1]])
    if not done.stdout:
        sys.exit(f"{shlex.join(words)}: {done.stderr}")
    return dict(json.loads(done.stdout))


def hunt(program: str, failure: Failure, budget: str, seed: str) -> float | None:
    """Prints the result for a failure, and returns the seconds to its anomaly."""
    first = "--first=" + ",".join(failure.anomalies)
    results = results_of(program, [*failure.words, first, "--budget", budget, "--seed", seed])
    times: list[float] = [it["seconds"] for it in results["findings"] if set(it["anomalies"]) & set(failure.anomalies)]
    outcome = f"{min(times):6.1f} s" if times else "  missed"
    findings = "; ".join(it["fingerprint"] for it in results["findings"])
    print(f"{failure.name:40} {outcome} {results['runs']:5} runs  {findings}", flush=True)
    return min(times, default=None)


def main() -> int:
    if len(sys.argv) not in (5, 6) or sys.argv[2] not in MODES:
        sys.exit(__doc__)
    program, mode, budget, seed = sys.argv[1:5]
    failures = select(program, mode, (sys.argv[5:] or ["*"])[0].split(","))
    found = [seconds for failure in failures if (seconds := hunt(program, failure, budget, seed)) is not None]
    print(f"found {len(found)} of {len(failures)}; median {statistics.median(found or [0]):.1f} s")
    return 0 if found else 1


if __name__ == "__main__":
    sys.exit(main())
