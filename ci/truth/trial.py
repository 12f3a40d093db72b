"""Runs Stormglass on one case, and compares its answer with the truth."""

import json
import shlex
import subprocess
import time
from dataclasses import dataclass, replace
from pathlib import Path

import command
import deploy
import oracle
from case import Case
from oracle import INVALID, NOT_RECOVERED, UNKNOWN, VALID, Truth

RIGHT, WRONG_VALID, WRONG_ACCUSATION, UNDECIDED, ERROR = "right", "wrong valid", "wrong accusation", "unknown", "error"
GRADES = (RIGHT, WRONG_VALID, WRONG_ACCUSATION, UNDECIDED, ERROR)
CRASHES = frozenset({"server-crash", "no-restart"})
# The service never gives a reason for these.
NEVER_TRUE = frozenset({"assertion", "broken-invariant", "corrupt-answer", "several-primaries"})
BAD_INPUT = 254
# Stormglass refuses a time limit that has no room for the faults that it drew, and asks for a longer one.
EXTRA_SECONDS = (0, 3, 6, 12, 24, 48)
RUN_SECONDS = 600
TEARDOWN_SECONDS = 60


@dataclass(frozen=True)
class Answer:
    """What Stormglass said. `code` is None if the run did not start or did not end."""

    code: int | None
    reason: str
    failures: frozenset[str] = frozenset()


@dataclass(frozen=True)
class Trial:
    case: Case
    folder: Path
    command: str
    answer: Answer
    truth: Truth
    seconds: float

    @property
    def grade(self) -> str:
        return grade(self.answer, self.truth)


def grade(answer: Answer, truth: Truth) -> str:
    if answer.code not in (VALID, INVALID, UNKNOWN, NOT_RECOVERED):
        return ERROR
    names_crash = bool(answer.failures & CRASHES)
    if (names_crash and not truth.has_crash) or answer.failures & NEVER_TRUE:
        return WRONG_ACCUSATION
    if answer.code == UNKNOWN:
        # After a crash, `unknown` is right only if it names the crash.
        is_right = UNKNOWN in truth.codes and (names_crash or VALID in truth.codes)
        return RIGHT if is_right else UNDECIDED
    if answer.code in truth.codes:
        return RIGHT
    return WRONG_VALID if answer.code == VALID else WRONG_ACCUSATION


def perform(program: Path, case: Case, folder: Path, *, has_limits: bool) -> Trial:
    began = time.monotonic()
    words = [str(program), "run", "target.toml", "--json"]
    try:
        with deploy.deployed(case, folder) as selection:
            start = words + selection
            for seconds in EXTRA_SECONDS:
                longer = replace(case, time_limit=case.time_limit + seconds)
                words = start + command.flags(longer, folder, has_limits=has_limits)
                answer = ask(words, folder)
                if answer.code != BAD_INPUT:
                    break
    except subprocess.SubprocessError as error:
        answer = Answer(None, f"{error} {getattr(error, 'stderr', '')}")
    truth = oracle.judge(oracle.read(folder / deploy.LOG))
    return Trial(case, folder, shlex.join(words), answer, truth, time.monotonic() - began)


def ask(words: list[str], folder: Path) -> Answer:
    results = folder / "results.json"
    output = folder / "output.txt"
    with results.open("w") as stdout, output.open("w") as stderr:
        process = subprocess.Popen(words, cwd=folder, stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr)
    try:
        code = process.wait(RUN_SECONDS)
    except subprocess.TimeoutExpired:
        stop(process)
        return Answer(None, f"the run did not end within {RUN_SECONDS} s")
    try:
        result = json.loads(results.read_text())
    except json.JSONDecodeError:
        result = {}
    reason = result.get("reason") or " ".join(output.read_text().split())[-400:]
    return Answer(code, reason, frozenset(failure["kind"] for failure in result.get("failures", ())))


def stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(TEARDOWN_SECONDS)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()
