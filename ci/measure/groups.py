#!/usr/bin/env python3
"""Counts the findings that a simulated hunt lists for one seeded bug, and exits with 1 if the median exceeds one.

Usage: ci/measure/groups.py STORMGLASS BUDGET SEED [PATTERNS]

PATTERNS are globs for the names of the bugs, separated by commas. A bug without a finding is left out.
"""

import statistics
import sys

from hunts import results_of, select


def main() -> int:
    if len(sys.argv) not in (4, 5):
        sys.exit(__doc__)
    program, budget, seed = sys.argv[1:4]
    counts = []
    for bug in select(program, "simulated", (sys.argv[4:] or ["*"])[0].split(",")):
        results = results_of(program, [*bug.words, "--budget", budget, "--seed", seed])
        failing = [it for it in results["findings"] if it["weight"] == "counts"]
        listed = [it["fingerprint"] for it in failing if not it.get("listed_under")]
        print(f"{bug.name:40} {len(listed)} of {len(failing):2}  {'; '.join(listed)}", flush=True)
        if listed:
            counts.append(len(listed))
    if not counts:
        sys.exit("no hunt has a finding")
    median = statistics.median(counts)
    print(f"{len(counts)} bugs; median {median}, at most {max(counts)}")
    return 0 if median == 1 else 1


if __name__ == "__main__":
    sys.exit(main())
