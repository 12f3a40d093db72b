#!/usr/bin/env python3
"""Gives each system one plain run for each seed and binary: `run target.toml --seed SEED`.

A flaw is found if the run fails and its results name the symptom. A correct system is accused by the exit codes 1
and 3. The output has no title and no symptom, so the cases stay sealed. The exit code is 1 if a run had no verdict,
or if a binary misses --floor.
"""

from __future__ import annotations

import argparse
import shutil
import statistics
import sys
import tempfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from cases import INSTALLED, Case, cases_named, copy, environments, outcome, run


@dataclass
class Trial:
    #: The position of the binary among the arguments, from 1. Two binaries usually have the same file name.
    binary: int
    case: Case
    seed: int
    outcome: str = ""
    seconds: float = 0


def perform(trial: Trial, stormglass: Path, folder: Path, keeps: bool) -> None:
    place = folder / f"binary-{trial.binary}" / f"{trial.case.name}-seed-{trial.seed}"
    copy(trial.case, place)
    # A plain run must work without the description of the flaw and without its proof.
    for name in ("case.toml", "proof.json"):
        (place / name).unlink(missing_ok=True)
    ended = run(stormglass, trial.case, place, ["--seed", str(trial.seed)])
    trial.outcome, trial.seconds = outcome(trial.case, ended), ended.seconds
    sys.stdout.write(
        f"binary {trial.binary}  {trial.case.name:16} seed {trial.seed:<4} exit {ended.exit_code!s:4} "
        f"{trial.outcome:8} {trial.seconds:4.0f} s\n"
    )
    sys.stdout.flush()
    if not keeps:
        shutil.rmtree(place, ignore_errors=True)


def total(trials: list[Trial]) -> str:
    counts = Counter(trial.outcome for trial in trials)
    flawed = sum(trial.case.is_flawed for trial in trials)
    seconds = [trial.seconds for trial in trials]
    return (
        f"found {counts['found']} of {flawed}; "
        f"clean {counts['clean']}, accused {counts['accused']} and unknown {counts['unknown']} of {len(trials) - flawed}; "
        f"errors {counts['error']}; median {statistics.median(seconds):.0f} s, longest {max(seconds):.0f} s"
    )


def print_totals(binaries: list[Path], trials: list[Trial]) -> None:
    for number, stormglass in enumerate(binaries, 1):
        own = [trial for trial in trials if trial.binary == number]
        print(f"\nbinary {number}: {stormglass}")
        for family in sorted({trial.case.family for trial in own}):
            print(f"  {family:12} {total([trial for trial in own if trial.case.family == family])}")
        print(f"  {'all':12} {total(own)}")


def has_failed(counts: Counter[str], floor: int | None) -> bool:
    misses_floor = floor is not None and (counts["found"] < floor or counts["accused"] > 0)
    return misses_floor or counts["error"] > 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="ci/plain-runs/measure.py", description=__doc__)
    parser.add_argument("binaries", type=Path, nargs="+", metavar="STORMGLASS")
    parser.add_argument("--seeds", type=int, nargs="+", required=True, metavar="SEED", help="each seed to run; no range")
    parser.add_argument("--jobs", type=int, default=1, metavar="N", help="the number of runs at once (default: 1)")
    parser.add_argument("--only", nargs="+", default=[], metavar="NAME", help="cases, or globs such as `service-*`")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the runs there; their files reveal the flaws")
    parser.add_argument("--floor", type=int, metavar="N", help="fail on fewer finds, or if a correct system is accused")
    options = parser.parse_args()
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    for stormglass in options.binaries:
        if not stormglass.is_file():
            parser.error(f"{stormglass} is not a file")
    cases = cases_named(options.only)
    # An installation would take CPU time from the runs.
    for case in cases:
        environments(case)
    # The binaries alternate, so that a change in the machine's load affects all of them alike.
    numbers = range(1, len(options.binaries) + 1)
    trials = [Trial(number, case, seed) for seed in dict.fromkeys(options.seeds) for case in cases for number in numbers]
    INSTALLED.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="runs-", dir=INSTALLED) as temporary, ThreadPoolExecutor(options.jobs) as pool:
        # Some servers run as the user `nobody`.
        Path(temporary).chmod(0o755)
        folder = (options.keep or Path(temporary)).resolve()
        keeps = options.keep is not None
        list(pool.map(lambda trial: perform(trial, options.binaries[trial.binary - 1], folder, keeps), trials))
    print_totals(options.binaries, trials)
    counts = [Counter(trial.outcome for trial in trials if trial.binary == number) for number in numbers]
    return 1 if any(has_failed(own, options.floor) for own in counts) else 0


if __name__ == "__main__":
    sys.exit(main())
