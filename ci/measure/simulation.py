#!/usr/bin/env python3
"""Measures how fast the simulation finds each seeded bug, and how small shrinking makes it.

Usage: ci/measure/simulation.py STORMGLASS find|rate|shrink|guided [PATTERN [STARTS]]

find    the time and the seeds to the first run with the bug's anomaly, and a control with the same seeds
shrink  the size of that run after `stormglass shrink`
rate    how many of STARTS seeds show the anomaly, and how many of them are valid without the bug
guided  the seeds to the bug with and without --guided, under all faults, from STARTS first seeds
"""

import fnmatch
import json
import shlex
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any

Json = dict[str, Any]
# Far enough apart that two searches share no seed.
START_DISTANCE = 1_000_000
MAX_SEEDS = 100_000
MAX_GUIDED_SEEDS = 1_000
TIMEOUT_SECONDS = 3600


def call(words: list[str]) -> Any:
    done = subprocess.run(
        [sys.argv[1], *words, "--json"], capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
    )
    if not done.stdout:
        sys.exit(f"{shlex.join(words)}: {done.stderr}")
    return json.loads(done.stdout)


def seeded_bugs() -> list[Json]:
    bugs = []
    for entry in call(["list", "bugs"])["bugs"]:
        bug = {"name": entry["name"]} | {name: value for field in entry["more"] for name, value in field.items()}
        # The command is `stormglass run TARGET --bug NAME FLAGS`.
        words = shlex.split(bug["run"])
        bugs.append(bug | {"target": words[2], "flags": words[5:]})
    return bugs


def first(bug: Json, flags: list[str], seed: int, seeds: int, out: str) -> Json | None:
    """Returns the first failure that has one of the bug's anomalies."""
    names = bug["anomaly"].split(":")[0].split("|")
    command = ["explore", bug["target"], *flags, "--bug", bug["name"], "--quiet", "--out", out]
    found = call([*command, "--seed", str(seed), "--seeds", str(seeds), "--first=" + ",".join(names)])
    named = [failure | {"name": name} for name, failure in found["failures"].items() if name in names]
    return named[0] | {"seconds": found["seconds"]} if named else None


def find(bug: Json, starts: int, out: str) -> list[float] | None:
    flags = bug["flags"]
    found = [first(bug, flags, 1 + n * START_DISTANCE, MAX_SEEDS, out) for n in range(starts)]
    failures = [failure for failure in found if failure]
    if len(failures) < starts:
        return None
    for failure in failures:
        control = call(["explore", bug["target"], *flags, "--seed", str(failure["seed"]), "--seeds", "1", "--out", out])
        if control["failed"]:
            sys.exit(f"{bug['name']}: seed {failure['seed']} also fails without the bug")
    return [statistics.median(failure[field] for failure in failures) for field in ("position", "seconds")]


def rate(bug: Json, starts: int, out: str) -> list[float] | None:
    caught = sum(first(bug, bug["flags"], seed, 1, out) is not None for seed in range(1, starts + 1))
    control = call(["explore", bug["target"], *bug["flags"], "--seeds", str(starts), "--quiet", "--out", out])
    if control["failed"]:
        sys.exit(f"{bug['name']}: {control['failed']} seeds also fail without the bug")
    return [caught, control["valid"]]


def shrink(bug: Json, _starts: int, out: str) -> list[float] | None:
    failure = first(bug, bug["flags"], 1, MAX_SEEDS, out)
    if failure is None:
        return None
    began = time.monotonic()
    case = call(["shrink", failure["run"], "--anomaly", failure["name"]])
    return [case["faults"], case["operations"], time.monotonic() - began]


def guided(bug: Json, starts: int, out: str) -> list[float] | None:
    def seeds(flags: list[str]) -> float:
        found = [first(bug, flags, 1 + n * START_DISTANCE, MAX_GUIDED_SEEDS, out) for n in range(starts)]
        return statistics.median(failure["position"] if failure else MAX_GUIDED_SEEDS for failure in found)

    flags = ["--workload", bug["workload"], "--faults", "partition,kill,pause,network", "--time-limit", "5s"]
    plain, learning = seeds(flags), seeds([*flags, "--guided"])
    return [plain, learning, plain / learning]


def main() -> None:
    if len(sys.argv) < 3 or sys.argv[2] not in ("find", "rate", "shrink", "guided"):
        sys.exit(__doc__)
    measure, columns = {
        "find": (find, "seeds seconds"),
        "rate": (rate, "caught controls"),
        "shrink": (shrink, "faults operations seconds"),
        "guided": (guided, "random guided ratio"),
    }[sys.argv[2]]
    patterns = (sys.argv[3] if len(sys.argv) > 3 else "*").split(",")
    starts = int(sys.argv[4]) if len(sys.argv) > 4 else 3
    bugs = [bug for bug in seeded_bugs() if any(fnmatch.fnmatch(bug["name"], it) for it in patterns)]
    print(" " * 36 + "".join(f"{name:>12}" for name in columns.split()))
    rows = []
    for bug in bugs:
        with tempfile.TemporaryDirectory() as out:
            row = measure(bug, starts, out)
        print(f"{bug['name']:36}" + ("".join(f"{n:12.2f}" for n in row) if row else "   not found"), flush=True)
        rows += [row] if row else []
    print(f"{f'median of {len(rows)}':36}" + "".join(f"{statistics.median(n):12.2f}" for n in zip(*rows, strict=True)))
    sys.exit(len(rows) < len(bugs))


if __name__ == "__main__":
    main()
