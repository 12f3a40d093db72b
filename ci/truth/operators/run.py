#!/usr/bin/python3
"""Tests the verdicts on a running Redis or etcd against an independent client. ../README.md has the details.

  ci/truth/operators/run.py PROGRAM --seeds 1..150 --jobs 5
  ci/truth/operators/run.py PROGRAM --sample
  ci/truth/operators/run.py PROGRAM --incidents
  ci/truth/operators/run.py --show --seeds 7

Exits with 1 after a wrong verdict, a run without a verdict, a changed or forgotten key, or too many unknown verdicts.
"""

import argparse
import json
import os
import shutil
import signal
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import asdict
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from run import MOST_SEEDS, UNKNOWN_SHARE, seed_range
from trial import RIGHT, UNDECIDED

from operators import public_incidents, report
from operators.case import Case
from operators.draw import draw
from operators.trial import Trial, perform

# Together they have every topology, front and kind of certificate. Choose them again when the draws change.
SAMPLE = (1, 5, 8, 10, 17, 19, 23, 42, 43, 47, 49, 50, 61, 155, 174, 180)
# A stalled machine rightly makes a run unknown, and so few cases measure no rate. The nightly judges that. The sample
# fails only if unknown has become a usual answer.
UNKNOWN_SHARE_OF_SAMPLE = 0.25


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", nargs="?", type=Path, help="the stormglass binary")
    cases = parser.add_mutually_exclusive_group(required=True)
    cases.add_argument("--seeds", type=seed_range, metavar="A..B", help="ranges or single seeds, separated by commas")
    cases.add_argument("--sample", action="store_true", help="the seeds that ci/gate runs")
    cases.add_argument("--tonight", type=int, metavar="N", help="N seeds that depend on the date")
    cases.add_argument("--incidents", nargs="*", metavar="NAME", help="the public incidents: all, or these")
    parser.add_argument("--show", action="store_true", help="print the cases, and run nothing")
    parser.add_argument("--jobs", type=int, default=4, metavar="N", help="cases at once (default: 4)")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="where to keep the cases that are not right")
    parser.add_argument("--keep-all", action="store_true", help="keep the right cases too")
    arguments = parser.parse_args()
    if not arguments.show and not (arguments.program and os.access(arguments.program, os.X_OK)):
        parser.error("name a stormglass binary that exists")
    if arguments.jobs < 1:
        parser.error("--jobs must be at least 1")
    if arguments.tonight is not None and not 0 < arguments.tonight <= MOST_SEEDS:
        parser.error(f"--tonight must be between 1 and {MOST_SEEDS}")
    if unknown := set(arguments.incidents or ()) - public_incidents.STAGED.keys():
        parser.error(f"unknown incident {min(unknown)!r}; --show --incidents lists them")
    return arguments


def chosen_cases(arguments: argparse.Namespace) -> list[Case]:
    if arguments.incidents is not None:
        return [case for case in public_incidents.CASES if not arguments.incidents or case.name in arguments.incidents]
    if arguments.tonight:
        first = int(time.strftime("%y%m%d", time.gmtime())) * MOST_SEEDS
        return [draw(seed) for seed in range(first, first + arguments.tonight)]
    return [draw(seed) for seed in arguments.seeds or SAMPLE]


def run_cases(cases: list[Case], arguments: argparse.Namespace) -> list[Trial]:
    keep = (arguments.keep or Path(tempfile.gettempdir()) / "stormglass-operators").resolve()
    keep.mkdir(parents=True, exist_ok=True)

    def run_case(case: Case) -> Trial:
        return perform(arguments.program.resolve(), case, Path(tempfile.mkdtemp(prefix=f"{case.name}-", dir=keep)))

    trials = []
    pool = ThreadPoolExecutor(arguments.jobs)
    try:
        for future in as_completed([pool.submit(run_case, case) for case in cases]):
            trial = future.result()
            trials.append(trial)
            report.print_trial(trial, arguments.program)
            if trial.is_right and not arguments.keep_all:
                shutil.rmtree(trial.folder)
    finally:
        pool.shutdown(cancel_futures=True)
    return trials


def has_passed(trials: list[Trial], unknown_share: float) -> bool:
    grades = [trial.grade for trial in trials]
    if any(trial.complaints for trial in trials):
        return False
    return set(grades) <= {RIGHT, UNDECIDED} and grades.count(UNDECIDED) <= unknown_share * len(trials)


def main() -> int:
    arguments = parse_arguments()
    cases = chosen_cases(arguments)
    if arguments.show:
        for case in cases:
            print(f"{case.url or f'seed {case.name}'}: {case.summary()}")
        if len(cases) == 1:
            print(json.dumps(asdict(cases[0]), indent=1))
        return 0
    # The running cases then end in order, so that Stormglass leaves no caretaker.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    trials = run_cases(cases, arguments)
    report.print_totals(trials)
    if arguments.sample and not any(trial.truth.is_harmed for trial in trials):
        print("No case of the sample had harm, so the incidents or the oracle no longer work.")
        return 1
    return 0 if has_passed(trials, UNKNOWN_SHARE_OF_SAMPLE if arguments.sample else UNKNOWN_SHARE) else 1


if __name__ == "__main__":
    sys.exit(main())
