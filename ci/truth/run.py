#!/usr/bin/env python3
"""Tests the verdicts of Stormglass against a service that logs what really happened. README.md has the details.

  ci/truth/run.py PROGRAM --seeds 1..100     these seeds, including the last
  ci/truth/run.py PROGRAM --fixed            the seeds of seeds.toml that ci/test runs
  ci/truth/run.py PROGRAM --open             those that still get a wrong verdict
  ci/truth/run.py --show --seeds 7           what a seed draws

Exits with 1 after a wrong verdict, a run without a verdict, or too many unknown verdicts.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import tomllib
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True

import deploy
import report
from case import COMPOSE, CONTAINERS, WAYS, Case
from draw import draw
from oracle.harm import INVALID
from trial import RIGHT, UNDECIDED, Trial, perform

HERE = Path(__file__).resolve().parent
MOST_SEEDS = 10_000
UNKNOWN_SHARE = 0.02
UNKNOWN_SHARE_WHEN_BUSY = 0.10
HAS_ENGINE = "STORMGLASS_TRUTH_HAS_ENGINE"
# A busy loop ends by itself if the driver is killed.
BUSY_LOOP = "import os, sys\nwhile os.getppid() == int(sys.argv[1]): sum(range(1_000_000))"


def seed_range(text: str) -> list[int]:
    seeds: list[int] = []
    for part in text.split(","):
        first, _, last = part.partition("..")
        span = range(int(first), int(last or first) + 1)
        if not 0 < len(span) <= MOST_SEEDS or span.start < 0:
            raise argparse.ArgumentTypeError(f"expected 1 to {MOST_SEEDS} seeds, such as 1..100, but got {part!r}")
        seeds += span
    return seeds


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", nargs="?", type=Path, help="the stormglass binary")
    seeds = parser.add_mutually_exclusive_group(required=True)
    seeds.add_argument("--seeds", type=seed_range, metavar="A..B", help="ranges or single seeds, separated by commas")
    seeds.add_argument("--fixed", action="store_true", help="the fixed seeds of seeds.toml")
    seeds.add_argument("--disagreed", action="store_true", help="the seeds of seeds.toml that once disagreed")
    seeds.add_argument("--open", action="store_true", help="the seeds of seeds.toml that still disagree")
    seeds.add_argument("--tonight", type=int, metavar="N", help="N seeds that depend on the date")
    parser.add_argument("--show", action="store_true", help="print the cases, and run nothing")
    parser.add_argument("--jobs", type=int, default=4, metavar="N", help="cases at once (default: 4)")
    parser.add_argument("--way", choices=WAYS, help="default: local, and a fifth of the seeds in containers")
    parser.add_argument("--only-correct", action="store_true", help="draw no flaw")
    parser.add_argument("--busy-loops", type=int, default=0, metavar="N", help="run beside N busy processes")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="where to keep the cases that are not right")
    parser.add_argument("--keep-all", action="store_true", help="keep the right cases too")
    arguments = parser.parse_args()
    if not arguments.show and not (arguments.program and os.access(arguments.program, os.X_OK)):
        parser.error("name a stormglass binary that exists")
    if arguments.jobs < 1:
        parser.error("--jobs must be at least 1")
    return arguments


def listed_case(entry: dict[str, Any], way: str | None) -> Case:
    return draw(entry["seed"], way or entry.get("way"), only_correct=entry.get("only_correct", False))


def chosen_cases(arguments: argparse.Namespace) -> list[Case]:
    listed = tomllib.loads((HERE / "seeds.toml").read_text())
    for key in ("fixed", "disagreed", "open"):
        if getattr(arguments, key):
            return [listed_case(entry, arguments.way) for entry in listed[key]]
    if arguments.seeds:
        seeds = arguments.seeds
    else:
        first = int(time.strftime("%y%m%d", time.gmtime())) * MOST_SEEDS
        seeds = range(first, first + min(arguments.tonight, MOST_SEEDS))
    return [draw(seed, arguments.way, only_correct=arguments.only_correct) for seed in seeds]


def provide_engine() -> None:
    """Starts this script again beside a private Docker engine, so that no case touches the containers of a user."""
    if HAS_ENGINE not in os.environ:
        docker = str(HERE.parent / "docker")
        os.execve(docker, [docker, sys.executable, *sys.argv], os.environ | {HAS_ENGINE: "1"})
    subprocess.run([HERE.parent / "stand-ins", *deploy.IMAGES], check=True, timeout=deploy.TIMEOUT_SECONDS)


@contextmanager
def busy_loops(count: int) -> Iterator[None]:
    loops = [subprocess.Popen([sys.executable, "-S", "-c", BUSY_LOOP, str(os.getpid())]) for _ in range(count)]
    try:
        yield
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()


def again(case: Case, arguments: argparse.Namespace) -> str:
    words = f"ci/truth/run.py {arguments.program} --seeds {case.seed} --way {case.way}"
    return words if case == draw(case.seed, case.way) else f"{words} --only-correct"


def run_cases(cases: list[Case], arguments: argparse.Namespace) -> list[Trial]:
    program = arguments.program.resolve()
    keep = (arguments.keep or Path(tempfile.gettempdir()) / "stormglass-truth").resolve()
    keep.mkdir(parents=True, exist_ok=True)

    def run_case(case: Case) -> Trial:
        folder = Path(tempfile.mkdtemp(prefix=f"{case.seed}-", dir=keep))
        folder.chmod(0o755)
        return perform(program, case, folder)

    trials = []
    pool = ThreadPoolExecutor(arguments.jobs)
    try:
        for future in as_completed([pool.submit(run_case, case) for case in cases]):
            trial = future.result()
            trials.append(trial)
            report.print_trial(trial, again(trial.case, arguments))
            if trial.grade == RIGHT and not arguments.keep_all:
                shutil.rmtree(trial.folder)
    finally:
        pool.shutdown(cancel_futures=True)
    return trials


def has_passed(trials: list[Trial], unknown_share: float) -> bool:
    grades = Counter(trial.grade for trial in trials)
    return set(grades) <= {RIGHT, UNDECIDED} and grades[UNDECIDED] <= unknown_share * len(trials)


def main() -> int:
    arguments = parse_arguments()
    cases = chosen_cases(arguments)
    if arguments.show:
        for case in cases:
            print(f"seed {case.seed}: {case.summary()}")
        if len(cases) == 1:
            print(json.dumps(asdict(cases[0]), indent=1))
        return 0
    if any(case.way in (COMPOSE, CONTAINERS) for case in cases):
        provide_engine()
    with busy_loops(arguments.busy_loops):
        trials = run_cases(cases, arguments)
    report.print_totals(trials)
    if arguments.fixed and not any(trial.truth.codes == {INVALID} for trial in trials):
        print("No fixed case had to be invalid, so the flaws or the oracle no longer work.")
        return 1
    unknown_share = UNKNOWN_SHARE_WHEN_BUSY if arguments.busy_loops else UNKNOWN_SHARE
    return 0 if has_passed(trials, unknown_share) else 1


if __name__ == "__main__":
    sys.exit(main())
