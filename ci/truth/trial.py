"""Runs Stormglass on one case, and compares its answer with the truth."""

import json
import os
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import accuracy
import command
import deploy
import oracle
import stall
from case import Case
from oracle import record
from oracle.availability import is_served
from oracle.harm import INVALID, NOT_RECOVERED, UNKNOWN, VALID, Truth

RIGHT, UNDECIDED, ERROR = "right", "unknown", "error"
WRONG_VALID, WRONG_ACCUSATION, WRONG_CODE = "wrong valid", "wrong accusation", "wrong code"
GRADES = (RIGHT, WRONG_VALID, WRONG_ACCUSATION, WRONG_CODE, UNDECIDED, ERROR)
BAD_INPUT = 254
# Stormglass refuses a time limit that has no room for the faults that it drew, and asks for a longer one.
EXTRA_SECONDS = (0, 3, 6, 12, 24, 48)
RUN_SECONDS = 600
TEARDOWN_SECONDS = 60
INDEPENDENT_CLIENT = Path(__file__).resolve().parent / "independent_client.py"
HISTORY = "runs/latest/history.jsonl"


@dataclass(frozen=True)
class Answer:
    """What Stormglass said. `code` is None if the run did not start or did not end."""

    code: int | None
    reason: str
    results: dict[str, Any] = field(default_factory=dict)

    @property
    def names_crash(self) -> bool:
        kinds = [failure["kind"] for failure in self.results.get("failures", ())]
        return any("crash" in kind or kind == "no-restart" for kind in kinds)


@dataclass(frozen=True)
class Trial:
    case: Case
    folder: Path
    command: str
    answer: Answer
    truth: Truth
    figures: list[accuracy.Figure]
    seconds: float

    @property
    def grade(self) -> str:
        return grade(self.answer, self.truth)


def grade(answer: Answer, truth: Truth) -> str:
    if answer.code not in (VALID, INVALID, UNKNOWN, NOT_RECOVERED):
        return ERROR
    if answer.names_crash and UNKNOWN not in truth.codes:
        return WRONG_ACCUSATION
    if answer.code == UNKNOWN and not answer.names_crash:
        return UNDECIDED
    if answer.code in truth.codes:
        return RIGHT
    if answer.code == VALID:
        return WRONG_VALID
    return WRONG_CODE if truth.is_harmed else WRONG_ACCUSATION


def perform(program: Path, case: Case, folder: Path) -> Trial:
    began = time.monotonic()
    words = [str(program), "run", "target.toml", "--json"]
    deploy.write_files(case, folder)
    try:
        with deploy.deployed(case, folder) as selection, independent_client(folder):
            start = words + selection
            for seconds in EXTRA_SECONDS:
                words = start + command.flags(replace(case, time_limit=case.time_limit + seconds), folder)
                answer = ask(words, case, folder)
                if answer.code != BAD_INPUT:
                    break
    except subprocess.SubprocessError as error:
        answer = Answer(None, f"{error} {getattr(error, 'stderr', '')}")
    log = record.read(folder / deploy.LOG, folder / HISTORY)
    if answer.code in (VALID, INVALID, UNKNOWN, NOT_RECOVERED) and not any(map(is_served, log.all("probed"))):
        answer = Answer(None, "the independent client never reached the service")
    compared = accuracy.compare(case, answer.results, log)
    return Trial(case, folder, shlex.join(words), answer, oracle.judge(log), compared, time.monotonic() - began)


@contextmanager
def independent_client(folder: Path) -> Iterator[None]:
    words = [sys.executable, "-BS", str(INDEPENDENT_CLIENT), str(folder / "truth"), str(os.getpid())]
    process = subprocess.Popen(words, stdin=subprocess.DEVNULL)
    try:
        yield
    finally:
        has_failed = process.poll()
        stop(process)
    if has_failed:
        raise subprocess.CalledProcessError(process.returncode, words)


def ask(words: list[str], case: Case, folder: Path) -> Answer:
    results = folder / "results.json"
    output = folder / "output.txt"
    with results.open("w") as stdout, output.open("w") as stderr:
        process = subprocess.Popen(words, cwd=folder, stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr)
    if "stalled-harness" in case.habits:
        stall.stall_during_load(process.pid, Path(words[0]), folder / deploy.LOG)
    try:
        code = process.wait(RUN_SECONDS)
    except subprocess.TimeoutExpired:
        stop(process)
        return Answer(None, f"the run did not end within {RUN_SECONDS} s")
    try:
        result = json.loads(results.read_text())
    except json.JSONDecodeError:
        result = {}
    return Answer(code, result.get("reason") or " ".join(output.read_text().split())[-400:], result)


def stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(TEARDOWN_SECONDS)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()
