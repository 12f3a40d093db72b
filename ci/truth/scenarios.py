#!/usr/bin/env python3
"""Runs the scenarios of a shop with drawn habits, and exits with 1 if a verdict differs from the truth in its logs.

Usage: ci/truth/scenarios.py STORMGLASS correct|flawed FIRST_SEED RUNS [TRIES]
"""

import json
import random
import subprocess
import sys
import tempfile
from pathlib import Path

TARGET = Path(__file__).resolve().parent / "shop/target.toml"
TIMEOUT_SECONDS = 1200
HABITS = [
    "random-ids",
    "unordered-pages",
    "late-worker",
    "expiring-token",
    "repeatable-deletes",
    "conflicts-fail",
    "whole-seconds",
    "tells-age",
    "counts-refusals",
    "background-calls",
    "rate-limit",
    "one-lock",
]
CUTS = ["--faults", "network:reset@api", "--when", "request"]
KILLS = ["--faults", "kill@api", "--when", "request", "--opt", "tries=1"]
# Each with the flags that show it, and its fingerprint.
FLAWS = {
    "oversells": ([], "both-succeeded: stock:order+order"),
    "ignores-etag": ([], "both-succeeded: stock:price+price"),
    "loses-edits": ([], "request-race: stock:edit+edit"),
    "same-number": ([], "request-race: stock:invoice+invoice"),
    "two-steps": (CUTS, "partial-request: stock:order"),
    "hides-errors": (CUTS, "wrong-answer-under-fault: stock:orders"),
}


def judge(program: str, seed: int, flaw: str | None, tries: str) -> tuple[bool, int]:
    """Returns whether the verdict of one run is right, and the number of its trials."""
    draw = random.Random(seed)
    traits = [habit for habit in HABITS if draw.random() < 0.4] + ([flaw] if flaw else [])
    flags = FLAWS[flaw][0] if flaw else [[], [], CUTS, [], KILLS][seed % 5]
    with tempfile.TemporaryDirectory() as out:
        words = ["run", str(TARGET), "--seed", str(seed), "-t", "10m", "--recovery-limit", "8s"]
        words += ["--opt", f"traits={','.join(traits)}", "--opt", f"tries={tries}", *flags]
        ran = subprocess.run(
            [program, *words, "--json", "--out", out], capture_output=True, timeout=TIMEOUT_SECONDS, check=False
        )
        did_harm = any("truth: " in log.read_text() for log in Path(out).glob("latest/nodes/*/*.log"))
    results = json.loads(ran.stdout)
    details = results["checkers"]["scenarios"]["details"]
    found = [f"{case['anomaly']}: {case['subject']}" for case in details.get("cases", [])]
    is_right = FLAWS[flaw][1] in found if flaw and did_harm else ran.returncode == 0
    trials = int(details["scenarios"]["trials"])
    print(f"seed {seed}: {flaw or 'correct'}, {trials} trials, {results['verdict']}", flush=True)
    if not is_right:
        print(f"  WRONG: {results['reason']}\n  stormglass {' '.join(words)}", flush=True)
    return is_right, trials


def main() -> int:
    if len(sys.argv) not in (5, 6) or sys.argv[2] not in ("correct", "flawed"):
        sys.exit(__doc__)
    program, mode, first, runs, tries = [*sys.argv[1:], "20"][:5]
    outcomes = []
    for seed in range(int(first), int(first) + int(runs)):
        flaw = list(FLAWS)[seed % len(FLAWS)] if mode == "flawed" else None
        outcomes.append(judge(program, seed, flaw, tries))
    right = sum(is_right for is_right, _ in outcomes)
    print(f"{right} of {runs} verdicts are right, in {sum(trials for _, trials in outcomes)} trials")
    return int(right < int(runs))


if __name__ == "__main__":
    sys.exit(main())
