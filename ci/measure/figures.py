#!/usr/bin/env python3
"""Measures a figure again, and exits with 1 if it is below its floor in ci/figures.toml.

Run it at the repository's root. The exit code is 2 for a wrong argument.
"""

import argparse
import fnmatch
import json
import resource
import shlex
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import hunts

Json = dict[str, Any]
FIGURES = Path(__file__).resolve().parents[1] / "figures.toml"
TIMEOUT_SECONDS = 7200
VALID = 0
INVALID = 1
UNKNOWN = 2
NOT_RECOVERED = 3


def check_total(guard: Json, count: int) -> Iterator[str]:
    """A floor says nothing about another selection, least of all about an empty one."""
    if count != guard["total"]:
        yield f"the guard expects a total of {guard['total']}, but got {count}"


def describe(case: Json, run: Json) -> str:
    return f"{case['name']}: exit code {run['exit_code']}: {run['reason']}\n  run again: {run['rerun']}"


def matches(name: str, globs: list[str]) -> bool:
    return any(fnmatch.fnmatchcase(name, glob) for glob in globs)


def shows_only(defect: Json, case: Json, run: Json) -> bool:
    if not matches(case["name"], defect["cases"]) or run["exit_code"] != defect["exit_code"]:
        return False
    findings = [entry["name"] for entry in run.get("known", {}).get("wanted", [])]
    others = [name for name in findings if not matches(name, [defect["finding"]])]
    return len(others) < len(findings) and all(matches(name, defect["beside"]) for name in others)


def judge_correct(guard: Json, cases: list[Json]) -> Iterator[str]:
    runs = [(case, run) for case in cases for run in case["runs"]]
    yield from check_total(guard, len(runs))
    undecided = 0
    for case, run in runs:
        defects = [defect for defect in guard.get("defects", []) if shows_only(defect, case, run)]
        if defects:
            print(f"known defect ({defects[0]['about']}): {describe(case, run)}")
        elif run["exit_code"] in guard["undecided_codes"]:
            print(f"undecided: {describe(case, run)}")
            undecided += 1
        elif run["exit_code"] != VALID:
            yield describe(case, run)
    print(f"{undecided} of {len(runs)} runs are undecided; at most {guard['most_undecided']} may be")
    if undecided > guard["most_undecided"]:
        yield f"{undecided} runs are undecided"


def reproduces(case: Json, run: Json) -> bool:
    if case["expected"] == "not-recovered":
        return bool(run["exit_code"] == NOT_RECOVERED)
    expected = set(case["expected"].removeprefix("invalid:").split("|"))
    return run["exit_code"] == INVALID and not expected.isdisjoint(run["anomalies"])


def judge_reproduced(guard: Json, cases: list[Json]) -> Iterator[str]:
    yield from check_total(guard, len(cases))
    for case in cases:
        found = [run for run in case["runs"] if reproduces(case, run)]
        print(f"{case['name']:48} {len(found)}/{len(case['runs'])}")
        if not found:
            yield f"{case['name']} was not reproduced in {len(case['runs'])} runs"
        if not case["controls"]:
            yield f"{case['name']} had no control run"
        for control in case["controls"]:
            if control["exit_code"] == INVALID or reproduces(case, control):
                yield f"the control of {describe(case, control)}"


def cases_of(command: list[str]) -> list[Json]:
    """Runs a suite, and keeps its files. Its exit code does not count, because a guard has a floor of its own."""
    Path("runs").mkdir(exist_ok=True)
    # A new directory cannot hold the results of an earlier night.
    out = Path(tempfile.mkdtemp(prefix="figures-", dir="runs"))
    subprocess.run([*command, "--out", str(out)], timeout=TIMEOUT_SECONDS, check=False)
    return [case for file in sorted(out.glob("*/results.json")) for case in json.loads(file.read_text())["cases"]]


def suite_cases(program: str, guard: Json) -> list[Json]:
    flags = shlex.split(guard["flags"])
    if "suite" in guard:
        sandbox = f"STORMGLASS_SANDBOX={guard.get('sandbox', 'required')}"
        return cases_of(["env", sandbox, program, "suite", guard["suite"], *flags])
    real = ["env", f"STORMGLASS={program}", "ci/real"]
    return [case for prefix in guard["real"] for case in cases_of([*real, prefix, *flags])]


def correct(program: str, guard: Json) -> Iterator[str]:
    return judge_correct(guard, suite_cases(program, guard))


def reproduced(program: str, guard: Json) -> Iterator[str]:
    return judge_reproduced(guard, suite_cases(program, guard))


def is_found(case: Json) -> bool:
    return any(reproduces(case, run) for run in case["runs"])


def aimed_cases(program: str, guard: Json, flags: str) -> list[Json]:
    """Runs each case of a suite once, and more often only if that missed its bug. Omits the refused cases."""
    first = suite_cases(program, guard | {"flags": f"{guard['flags']} --runs 1 {flags}"})
    cases = {case["name"]: case for case in first if case["runs"]}
    for seed in range(1, guard["attempts"]):
        if missed := only([case for case in cases.values() if not is_found(case)]):
            again = f"{guard['flags']} --runs 1 --controls 0 --seed {seed} {missed}"
            for case in suite_cases(program, guard | {"flags": again}):
                cases[case["name"]]["runs"] += case["runs"]
    return list(cases.values())


def only(cases: list[Json]) -> str:
    return shlex.join(f"--only={case['name']}" for case in cases)


def judge_compared(guard: Json, without: list[Json], within: list[Json]) -> Iterator[str]:
    yield from check_total(guard, len(without))
    yield from check_total(guard, len(within))
    for place, cases in {"without a sandbox": without, "in the sandbox": within}.items():
        at_once = sum(reproduces(case, case["runs"][0]) for case in cases)
        missed = [case["name"] for case in cases if not is_found(case)]
        print(f"{place}: {len(cases) - len(missed)} of {len(cases)}, {at_once} in the first run; missed: {missed}")
    for case in without:
        if not case["controls"]:
            yield f"{case['name']} had no control run"
        for control in case["controls"]:
            if control["exit_code"] == UNKNOWN:
                print(f"undecided: the control of {describe(case, control)}")
            elif control["exit_code"] != VALID:
                yield f"the control of {describe(case, control)}"
    possible = {case["name"] for case in within if is_found(case)}
    found = possible & {case["name"] for case in without if is_found(case)}
    if not found or len(found) < guard["least_share"] * len(possible):
        yield f"only {len(found)} of the {len(possible)} bugs that the sandbox shows are found without it"


def compared(program: str, guard: Json) -> Iterator[str]:
    without: list[Json] = []
    within: list[Json] = []
    for suite in guard["suites"]:
        cases = aimed_cases(program, guard | {"suite": suite, "sandbox": "off"}, "--controls 1")
        without += cases
        within += aimed_cases(program, guard | {"suite": suite}, f"--controls 0 {only(cases)}")
    return judge_compared(guard, without, within)


def hunted(program: str, guard: Json) -> Iterator[str]:
    failures = hunts.select(program, guard["mode"], guard["names"])
    yield from check_total(guard, len(failures))
    missed = []
    for failure in failures:
        if hunts.hunt(program, failure, guard["budget"], str(guard["seed"])) is None:
            missed.append(failure.name)
        # Each miss takes a whole budget, so a broken search would otherwise take hours to fail.
        if len(failures) - len(missed) < guard["floor"]:
            yield f"fewer than {guard['floor']} of {len(failures)} are found; missed: {', '.join(missed)}"
            return
    print(f"found {len(failures) - len(missed)} of {len(failures)}; the floor is {guard['floor']}")


def keeps_up_with_release(program: str, guard: Json) -> bool:
    release = subprocess.check_output(["ci/measure/build-release", guard["release"]], text=True).strip()
    command = ["ci/mistakes/compare.py", program, *guard["programs"], f"--against={release}"]
    command += [f"--seconds={guard['cpu_seconds']}", "--seeds", *map(str, guard["seeds"])]
    return subprocess.run(command, timeout=TIMEOUT_SECONDS, check=False).returncode == 0


def unseen(program: str, guard: Json) -> Iterator[str]:
    if not keeps_up_with_release(program, guard):
        yield f"the comparison with {guard['release']} has failed"


def cpu_seconds_of_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def speed(program: str, guard: Json) -> Iterator[str]:
    before = cpu_seconds_of_children()
    with tempfile.TemporaryDirectory() as out:
        words = ["explore", guard["target"], "--seeds", str(guard["seeds"]), "--jobs", "1", "--out", out]
        code = subprocess.run([program, *words], timeout=TIMEOUT_SECONDS, check=False).returncode
    if code != VALID:
        yield f"{shlex.join(words)} ended with {code}"
        return
    rate = guard["seeds"] * 60 / (cpu_seconds_of_children() - before)
    print(f"{rate:.0f} seeds per CPU minute; the floor is {guard['floor']}")
    if rate < guard["floor"]:
        yield f"the simulation runs only {rate:.0f} seeds per CPU minute"


# Each measures a figure and yields what is wrong with it.
KINDS: dict[str, Callable[[str, Json], Iterator[str]]] = {
    "correct": correct,
    "reproduced": reproduced,
    "compared": compared,
    "hunted": hunted,
    "unseen": unseen,
    "speed": speed,
}


def main() -> int:
    parser = argparse.ArgumentParser(prog="ci/measure/figures.py", description=__doc__)
    parser.add_argument("program", metavar="STORMGLASS")
    parser.add_argument("guard", metavar="GUARD")
    parser.add_argument("--file", type=Path, default=FIGURES, help="read the guards from this file")
    options = parser.parse_args()
    try:
        guards = tomllib.loads(options.file.read_text())
    except (OSError, tomllib.TOMLDecodeError) as error:
        parser.error(f"cannot read the guards in {options.file}: {error}")
    if options.guard not in guards:
        parser.error(f"unknown guard {options.guard}; expected one of: {', '.join(guards)}")
    guard = guards[options.guard]
    problems = list(KINDS[guard["kind"]](options.program, guard))
    for problem in problems:
        print(f"{options.guard}: {problem}")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
