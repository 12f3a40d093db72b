"""Prints the result of each case, and the totals."""

from collections import Counter

from accuracy import OUTAGE, P99
from case import WAYS
from oracle.harm import DOUBTS, Truth
from trial import GRADES, RIGHT, Trial


def print_trial(trial: Trial, again: str) -> None:
    case = trial.case
    codes = " or ".join(map(str, sorted(trial.truth.codes)))
    verdicts = f"exit {trial.answer.code}, truth {codes}"
    lines = [f"{trial.grade:16} seed {case.seed:<4} {trial.seconds:3.0f} s  {verdicts:21} {case.summary()}"]
    lines += [f"    figure      {figure}" for figure in trial.figures if not figure.agrees]
    if trial.grade != RIGHT or trial.truth.doubt:
        lines.append(f"    oracle      {trial.truth.reason}")
    if trial.grade != RIGHT:
        lines.append(f"    Stormglass  {trial.answer.reason}")
        lines.append(f"    command     {trial.command}")
        lines.append(f"    kept in     {trial.folder}")
        lines.append(f"    run again   {again}")
    print(*lines, sep="\n", flush=True)


def print_grades(rows: dict[str, list[str]]) -> None:
    print(f"\n{'':10}  cases", *GRADES, sep="  ")
    for name, row in rows.items():
        if row:
            print(f"{name:10}  {len(row):5}", *(f"{row.count(grade):{len(grade)}}" for grade in GRADES), sep="  ")


def print_harms(truths: list[Truth]) -> None:
    harmless = sum(not truth.harms for truth in truths)
    harmed = sum(truth.is_harmed for truth in truths)
    doubts = Counter(truth.doubt for truth in truths)
    reasons = ", ".join(f"{doubts[doubt]} {doubt}" for doubt in DOUBTS)
    in_doubt = len(truths) - harmless - harmed
    print(f"\nBy their logs, {harmless} runs had no harm, and {harmed} had harm.")
    print(f"{in_doubt} allow both answers: {reasons}.")


def print_totals(trials: list[Trial]) -> None:
    rows = {way: [trial.grade for trial in trials if trial.case.way == way] for way in WAYS}
    print_grades(rows | {"all": [trial.grade for trial in trials]})
    print_harms([trial.truth for trial in trials])
    for name in (OUTAGE, P99):
        agreements = [figure.agrees for trial in trials for figure in trial.figures if figure.name == name]
        print(f"The {name} agrees with the independent client's in {sum(agreements)} of {len(agreements)} runs.")
