#!/usr/bin/env python3
"""Installs the packages of each case, and runs its proof.

The exit code is 1 unless every flawed system fails with its symptom, and every correct one is valid.
"""

from __future__ import annotations

import argparse
import fcntl
import fnmatch
import hashlib
import json
import shutil
import subprocess
import sys
import time
import tomllib
from dataclasses import dataclass, field
from pathlib import Path

HERE = Path(__file__).resolve().parent
INSTALLED = HERE.parents[1] / "target/plain-runs"
KINDS = ("flawed", "correct")
#: The exit codes of a violation, of an unknown result such as a crash, and of a system that did not recover.
FAILED = (1, 2, 3)
TIME_LIMIT_SECONDS = 900
#: A run that is asked to stop still heals its faults and ends its servers.
SECONDS_TO_END = 60


@dataclass
class Case:
    folder: Path
    title: str
    kind: str
    family: str
    proof: list[str]
    link: str = ""
    pypi: list[str] = field(default_factory=list)
    npm: list[str] = field(default_factory=list)
    symptoms: list[str] = field(default_factory=list)

    @property
    def name(self) -> str:
        return self.folder.name

    @property
    def is_flawed(self) -> bool:
        return self.kind == "flawed"


@dataclass
class Run:
    #: None if the run exceeded the time limit.
    exit_code: int | None
    seconds: float
    names_symptom: bool


def load(folder: Path) -> Case:
    case = Case(folder=folder, **tomllib.loads((folder / "case.toml").read_text()))
    if case.kind not in KINDS:
        sys.exit(f"the kind of {case.name} must be `flawed` or `correct`")
    if case.is_flawed and not (case.link and case.symptoms and all(case.symptoms)):
        sys.exit(f"{case.name} is flawed, so it needs a `link` and `symptoms`")
    return case


def cases_named(patterns: list[str]) -> list[Case]:
    """Takes names or globs such as `service-*`. Without any, it returns all cases."""
    folders = {file.parent.name: file.parent for file in HERE.glob("sealed/*/case.toml")}
    names: set[str] = set()
    for pattern in patterns or ["*"]:
        matches = fnmatch.filter(folders, pattern)
        if not matches:
            sys.exit(f"no folder of {HERE / 'sealed'} with a case.toml matches `{pattern}`")
        names.update(matches)
    return [load(folders[name]) for name in sorted(names)]


def install_commands(registry: str, packages: list[str]) -> list[list[str]]:
    if registry == "pypi":
        pip = ["venv/bin/pip", "install", "--quiet", "--disable-pip-version-check"]
        return [["/usr/bin/python3", "-m", "venv", "venv"], pip + packages]
    quiet = ["--loglevel=error", "--no-audit", "--no-fund"]
    return [["npm", "install", "--prefix=.", "--ignore-scripts", "--save-exact", *quiet, *packages]]


def install(registry: str, packages: list[str]) -> Path:
    """Returns the directory that all cases with these packages share."""
    digest = hashlib.sha256(repr(sorted(packages)).encode()).hexdigest()[:12]
    place = INSTALLED / "packages" / f"{registry}-{digest}"
    place.parent.mkdir(parents=True, exist_ok=True)
    with place.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        stamp = place / "installed"
        if not stamp.exists():
            shutil.rmtree(place, ignore_errors=True)
            place.mkdir()
            for command in install_commands(registry, packages):
                subprocess.run(command, cwd=place, check=True, stdout=subprocess.DEVNULL, timeout=TIME_LIMIT_SECONDS)
            stamp.write_text("\n".join(packages))
    return place


def environments(case: Case) -> list[Path]:
    wanted = [("pypi", case.pypi, "venv"), ("npm", case.npm, "node_modules")]
    return [install(registry, packages) / folder for registry, packages, folder in wanted if packages]


def copy(case: Case, place: Path) -> None:
    """Replaces `place` with a copy of the case, so that no run sees the files of an earlier one."""
    shutil.rmtree(place, ignore_errors=True)
    shutil.copytree(HERE / "common", place)
    shutil.copytree(case.folder, place, dirs_exist_ok=True)
    for environment in environments(case):
        (place / environment.name).symlink_to(environment)


def names_symptom(case: Case, place: Path) -> bool:
    results = place / "runs/latest/results.json"
    failures = json.loads(results.read_text()).get("failures", []) if results.exists() else []
    return any(failure[key].startswith(tuple(case.symptoms)) for failure in failures for key in ("fingerprint", "kind"))


def run(stormglass: Path, case: Case, place: Path, arguments: list[str]) -> Run:
    """Runs `target.toml` in `place`. The output goes to `run.log` there, because it would reveal the flaw."""
    command = [str(stormglass.resolve()), "run", "target.toml", *arguments]
    began = time.monotonic()
    with (
        (place / "run.log").open("w") as log,
        subprocess.Popen(command, cwd=place, stdin=subprocess.DEVNULL, stdout=log, stderr=log) as process,
    ):
        try:
            exit_code = process.wait(TIME_LIMIT_SECONDS)
        except subprocess.TimeoutExpired:
            process.terminate()
            try:
                process.wait(SECONDS_TO_END)
            except subprocess.TimeoutExpired:
                process.kill()
            return Run(None, time.monotonic() - began, names_symptom=False)
    return Run(exit_code, time.monotonic() - began, names_symptom(case, place))


def outcome(case: Case, ended: Run) -> str:
    """An `error` is a run without a verdict, as when a server did not start."""
    if ended.exit_code not in (0, *FAILED):
        return "error"
    if case.is_flawed:
        return "found" if ended.exit_code in FAILED and ended.names_symptom else "missed"
    return {0: "clean", 2: "unknown"}.get(ended.exit_code, "accused")


def is_proved(stormglass: Path, case: Case) -> bool:
    place = INSTALLED / "proofs" / case.name
    copy(case, place)
    ended = run(stormglass, case, place, case.proof)
    is_right = outcome(case, ended) in ("found", "clean")
    remark = "proved" if is_right else f"not proved; see {place / 'run.log'}"
    print(f"{case.name:16} {case.kind:8} exit {ended.exit_code!s:4} {ended.seconds:4.0f} s  {remark}", flush=True)
    return is_right


def main() -> int:
    parser = argparse.ArgumentParser(prog="ci/plain-runs/cases.py", description=__doc__)
    parser.add_argument("stormglass", type=Path, metavar="STORMGLASS")
    parser.add_argument("names", nargs="*", metavar="NAME", help="a case, or a glob such as `service-*` (default: all)")
    options = parser.parse_args()
    outcomes = [is_proved(options.stormglass, case) for case in cases_named(options.names)]
    return 0 if all(outcomes) else 1


if __name__ == "__main__":
    sys.exit(main())
