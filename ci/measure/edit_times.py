#!/usr/bin/env python3
"""Measures the time from an edit of a crate until a test can start, and prints a table.

Each pair is built first, which is not measured. The script then adds an item to the crate, and builds again. It
restores the files at the end, so do not edit them meanwhile. Cargo's variables, such as CARGO_INCREMENTAL, apply.
"""

import argparse
import contextlib
import resource
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BUILD_LIMIT_SECONDS = 2 * 60 * 60


@dataclass
class Pair:
    file: str
    test: str


@dataclass
class Times:
    seconds: float
    cpu_seconds: float


# Pairs with the same test are adjacent, so that the measured build of one is the first build of the next.
PAIRS = {
    "harness-cli": Pair("harness/src/lib.rs", "-p harness --test cli"),
    "results-cli": Pair("results/src/lib.rs", "-p harness --test cli"),
    "checkers-cli": Pair("checkers/src/lib.rs", "-p harness --test cli"),
    "results": Pair("results/src/lib.rs", "-p results --lib"),
    "checkers": Pair("checkers/src/lib.rs", "-p checkers --test suite"),
}


def cpu_seconds_of_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def build(root: Path, test: str) -> Times:
    began = time.monotonic()
    cpu_before = cpu_seconds_of_children()
    command = ["cargo", "test", "--no-run", "--quiet", *test.split()]
    subprocess.run(command, cwd=root, timeout=BUILD_LIMIT_SECONDS, check=True)
    return Times(time.monotonic() - began, cpu_seconds_of_children() - cpu_before)


def measure(root: Path, pairs: list[Pair]) -> Iterator[tuple[Pair, Times]]:
    # Restoring a file is an edit too. After each pair, it would double the number of builds.
    with contextlib.ExitStack() as restorations:
        for number, pair in enumerate(pairs):
            build(root, pair.test)
            file = root / pair.file
            source = file.read_bytes()
            restorations.callback(file.write_bytes, source)
            # An incremental build would generate no code for a comment or an unused item.
            file.write_bytes(source + f"\n#[used]\nstatic EDIT_{number}: u8 = 1;\n".encode())
            yield pair, build(root, pair.test)


def main() -> int:
    parser = argparse.ArgumentParser(prog="ci/measure/edit_times.py", description=__doc__)
    parser.add_argument("pairs", nargs="*", metavar="PAIR", help=f"any of {', '.join(PAIRS)} (default: all)")
    names = parser.parse_args().pairs or list(PAIRS)
    if unknown := [name for name in names if name not in PAIRS]:
        parser.error(f"unknown pair {', '.join(unknown)}; expected one of: {', '.join(PAIRS)}")
    # By default, these signals would end the script without restoring the files.
    for ending in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(ending, lambda number, _frame: sys.exit(128 + number))

    print("| edited file | arguments of `cargo test` | seconds | CPU seconds |\n|---|---|---|---|", flush=True)
    try:
        for pair, times in measure(ROOT, [PAIRS[name] for name in names]):
            print(f"| `{pair.file}` | `{pair.test}` | {times.seconds:.0f} | {times.cpu_seconds:.0f} |", flush=True)
    except (OSError, subprocess.SubprocessError) as error:
        print(f"ci/measure/edit_times.py: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
