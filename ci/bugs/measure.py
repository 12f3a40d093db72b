#!/usr/bin/env python3
"""Gives both versions of each bug one blind hunt.

A bug is found if the hunt of the buggy version has one of its findings, and the hunt of the fixed one lacks that
finding. The exit code is 1 if fewer bugs are found than `--floor` says.
"""

from __future__ import annotations

import argparse
import json
import shutil
import subprocess
import sys
from pathlib import Path

from cases import Bug, bugs_in, install

#: The runs under way still heal and recover when the budget ends.
SECONDS_TO_END = 1200


def hunt(stormglass: Path, bug: Bug, version: str, seconds: int, seed: int) -> dict[str, float]:
    """Returns the fingerprints that count, each with its first time. The files stay beside the installed case."""
    place = install(bug, version)
    shutil.rmtree(place / "runs", ignore_errors=True)
    words = ["hunt", *bug.hunt, f"--budget={seconds}s", f"--seed={seed}", "--jobs=2", "--no-shrink", "--json"]
    with (place / "hunt.log").open("w") as log:
        ended = subprocess.run(
            [stormglass, *words], cwd=place, stdout=subprocess.PIPE, stderr=log, check=False, timeout=seconds + SECONDS_TO_END
        )
    if not ended.stdout:
        sys.exit(f"the hunt of {bug.name} ended with {ended.returncode}; see {place / 'hunt.log'}")
    findings = json.loads(ended.stdout)["findings"]
    return {it["fingerprint"]: it["seconds"] for it in findings if it["weight"] == "counts"}


def is_found(options: argparse.Namespace, bug: Bug) -> bool:
    """Prints only numbers, so that a held-out case stays sealed."""
    stormglass = options.stormglass.resolve()
    buggy = hunt(stormglass, bug, "buggy", options.seconds, options.seed)
    own = {name: time for name, time in buggy.items() if name.startswith(tuple(bug.findings))}
    if not own and options.skip_needless:
        print(f"{bug.name:28} missed; {len(buggy)} other findings", flush=True)
        return False
    fixed = hunt(stormglass, bug, "fixed", options.seconds, options.seed)
    times = [time for name, time in own.items() if name not in fixed]
    outcome = "in both versions" if own else "missed"
    if times:
        outcome = f"found after {min(times):.0f} s"
    print(f"{bug.name:28} {outcome}; {len(buggy) - len(own)} other findings, {len(fixed)} when fixed", flush=True)
    return bool(times)


def main() -> int:
    parser = argparse.ArgumentParser(prog="ci/bugs/measure.py", description=__doc__)
    parser.add_argument("stormglass", type=Path, metavar="STORMGLASS")
    parser.add_argument("place", metavar="CASES", help="`development`, `held-out` or the folder of a case")
    parser.add_argument("seed", type=int, metavar="SEED")
    parser.add_argument("--seconds", type=int, default=300, help="the budget of each hunt")
    parser.add_argument("--skip-needless", action="store_true", help="do not hunt the fixed version after a miss")
    parser.add_argument("--floor", type=int, default=1, help="the number of bugs that must be found")
    options = parser.parse_args()
    outcomes = [is_found(options, bug) for bug in bugs_in(options.place)]
    print(f"found {sum(outcomes)} of {len(outcomes)}")
    return 0 if sum(outcomes) >= options.floor else 1


if __name__ == "__main__":
    sys.exit(main())
