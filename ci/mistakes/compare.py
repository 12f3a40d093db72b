#!/usr/bin/env python3
"""Hunts the same mistakes with several binaries at the same time, and says whether the first has regressed.

Figures from different days also differ by the machine's speed. Here each binary gets the same seeds and CPU time
under the same load. The exit code is 1 if the first binary is clearly worse than another, or accuses a correct program.
"""

from __future__ import annotations

import argparse
import math
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import measure

#: The hunts of one mistake with one seed, in the order of the binaries.
Round = list[measure.Outcome]

#: A mistake that every binary finds within this share of its time cannot tell them apart, and gets no further seed.
AT_ONCE = 0.1
#: Two equally good searches differ this much, or more, in one comparison of twenty.
SIGNIFICANCE = 0.05
#: The share of the other binary's runs a second that the first must keep.
LEAST_SPEED = 0.75


def hunt_side_by_side(binaries: list[str], target: Path, mistake: str, limit: int, seed: int) -> Round:
    with ThreadPoolExecutor(len(binaries)) as pool:
        outcomes = list(pool.map(lambda binary: measure.hunt(binary, target, mistake, limit, seed), binaries))
    cells = "".join(f"{it.cpu_seconds:8.1f} s" if it.is_unsafe else f"{'missed':>10}" for it in outcomes)
    print(f"{target.parent.name:13} {mistake:36} {seed:8}{cells}", flush=True)
    return outcomes


def limit_for(target: Path, seconds: int) -> int:
    return measure.REAL_SECONDS if measure.has_real_nodes(target) else seconds


def accusers(binaries: list[str], target: Path, seconds: int, seed: int) -> list[str]:
    """Returns the binaries that have a finding in the correct program, and so seem to find every mistake."""
    controls = hunt_side_by_side(binaries, target, measure.CORRECT, limit_for(target, seconds), seed)
    return [binary for binary, control in zip(binaries, controls, strict=True) if control.findings]


def hunt_all(binaries: list[str], targets: list[Path], seconds: int, seeds: list[int]) -> list[Round]:
    """Returns the rounds of the mistakes that are not found at once."""
    rounds = []
    for target in targets:
        limit = limit_for(target, seconds)
        for mistake in measure.variants(target):
            if mistake == measure.CORRECT:
                continue
            first = hunt_side_by_side(binaries, target, mistake, limit, seeds[0])
            if all(it.is_unsafe and it.cpu_seconds < AT_ONCE * limit for it in first):
                continue
            rounds.append(first)
            rounds += [hunt_side_by_side(binaries, target, mistake, limit, seed) for seed in seeds[1:]]
    return rounds


def runs_a_second(rounds: list[Round], binary: int) -> float:
    seconds = sum(it[binary].cpu_seconds for it in rounds)
    return sum(it[binary].runs for it in rounds) / seconds if seconds else 0.0


def chance_of_losing(lost: int, won: int) -> float:
    """The sign test: the chance that a fair coin loses at least so often."""
    throws = lost + won
    return sum(math.comb(throws, count) for count in range(lost, throws + 1)) / (1 << throws)


def regressions(rounds: list[Round], other: int) -> Iterator[str]:
    """Yields each respect in which the first binary is clearly worse than another."""
    lost = sum(it[other].is_unsafe and not it[0].is_unsafe for it in rounds)
    won = sum(it[0].is_unsafe and not it[other].is_unsafe for it in rounds)
    if chance_of_losing(lost, won) < SIGNIFICANCE:
        yield f"{lost} hunts miss what the other binary finds, and {won} find what it misses"
    speed = runs_a_second(rounds, 0)
    other_speed = runs_a_second(rounds, other)
    if speed < LEAST_SPEED * other_speed:
        yield f"the hunts have {speed / other_speed:.2f} times the runs a second of the other binary"


def print_totals(binaries: list[str], rounds: list[Round]) -> None:
    families = {it[0].program: [each for each in rounds if each[0].program == it[0].program] for it in rounds}
    for index, binary in enumerate(binaries):
        print(binary)
        for family, part in (families | {"all": rounds}).items():
            found = sum(it[index].is_unsafe for it in part)
            print(f"  {family}: found {found} of {len(part)}; {runs_a_second(part, index):.2f} runs a second")


def main() -> int:
    parser = argparse.ArgumentParser(prog="ci/mistakes/compare.py", description=__doc__)
    parser.add_argument("stormglass", metavar="STORMGLASS")
    parser.add_argument("programs", nargs="+", metavar="PROGRAMS", help="a set such as `sealed`, or `SET/FAMILY`")
    parser.add_argument("--against", nargs="+", required=True, metavar="BINARY", help="the binaries to compare with")
    parser.add_argument("--seeds", nargs="+", required=True, type=int, metavar="SEED")
    parser.add_argument("--seconds", type=int, default=40, help="the CPU time for each simulated hunt")
    options = parser.parse_args()
    binaries = [options.stormglass, *options.against]
    targets = []
    for target in measure.find_targets(options.programs):
        wrong = accusers(binaries, target, options.seconds, options.seeds[0])
        if options.stormglass in wrong:
            sys.exit(f"{options.stormglass} has a finding in the correct {target.parent.name}")
        if wrong:
            print(f"left out {target.parent.name}: {wrong[0]} has a finding in the correct program")
        else:
            targets.append(target)
    if not targets:
        sys.exit("no program is left to compare; name others, or another binary")
    rounds = hunt_all(binaries, targets, options.seconds, options.seeds)
    print_totals(binaries, rounds)
    problems = [(binaries[other], it) for other in range(1, len(binaries)) for it in regressions(rounds, other)]
    for binary, problem in problems:
        print(f"worse than {binary}: {problem}")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
