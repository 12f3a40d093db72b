#!/usr/bin/env python3
"""Installs both versions of each bug, and repeats the bug without Stormglass.

The exit code is 1 unless every bug shows in its buggy version, and none in its fixed one.
"""

from __future__ import annotations

import argparse
import glob
import shlex
import shutil
import subprocess
import sys
import tomllib
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
INSTALLED = ROOT / "target/bugs"
VERSIONS = ("buggy", "fixed")
#: Differs from the exit code of a script that is broken.
SHOWN = 10
TIME_LIMIT_SECONDS = 900


@dataclass
class Bug:
    folder: Path
    title: str
    link: str
    registry: str
    buggy: list[str]
    fixed: list[str]
    reproduce: list[str]
    hunt: list[str]
    findings: list[str]

    @property
    def name(self) -> str:
        return self.folder.name


def bugs_in(place: str) -> list[Bug]:
    """Takes a folder of cases, one case, or a glob such as `held-out/node-*`."""
    files = sorted(HERE / file for file in glob.glob(f"{place}/**/bug.toml", root_dir=HERE, recursive=True))
    if not files:
        sys.exit(f"{HERE / place} has no bug.toml; name `development`, `held-out` or the folder of a case")
    return [Bug(folder=file.parent, **tomllib.loads(file.read_text())) for file in files]


def install_commands(registry: str, packages: list[str]) -> list[list[str]]:
    words = [word for package in packages for word in shlex.split(package)]
    if registry == "pypi":
        pip = ["venv/bin/pip", "install", "--quiet", "--disable-pip-version-check"]
        return [["/usr/bin/python3", "-m", "venv", "--clear", "venv"], pip + words]
    if registry == "npm":
        quiet = ["--loglevel=error", "--no-audit", "--no-fund"]
        return [["npm", "install", "--prefix=.", "--ignore-scripts", "--save-exact", *quiet, *words]]
    additions = [["cargo", "add", "--quiet", *shlex.split(package)] for package in packages]
    build = ["cargo", "install", "--quiet", "--debug", "--force", "--path=.", "--root=."]
    # The cases share the builds of their dependencies.
    return [*additions, [*build, f"--target-dir={INSTALLED / 'cargo'}"]]


def install(bug: Bug, version: str) -> Path:
    """Returns a copy of the case with the packages of this version."""
    place = INSTALLED / bug.name / version
    packages = bug.buggy if version == "buggy" else bug.fixed
    stamp = place / "installed"
    is_current = stamp.exists() and stamp.read_text() == repr(packages)
    if not is_current:
        shutil.rmtree(place, ignore_errors=True)
    shutil.copytree(bug.folder, place, dirs_exist_ok=True, copy_function=shutil.copy)
    shutil.copytree(HERE / "common" / bug.registry, place, dirs_exist_ok=True, copy_function=shutil.copy)
    if not is_current or bug.registry == "crates":
        for command in install_commands(bug.registry, packages):
            subprocess.run(command, cwd=place, check=True, stdout=subprocess.DEVNULL, timeout=TIME_LIMIT_SECONDS)
        stamp.write_text(repr(packages))
    return place


def recurs(bug: Bug) -> bool:
    codes = []
    for version in VERSIONS:
        place = install(bug, version)
        # The output of a held-out case would give it away.
        with (place / "reproduce.log").open("w") as log:
            ended = subprocess.run(bug.reproduce, cwd=place, stdout=log, stderr=log, check=False, timeout=TIME_LIMIT_SECONDS)
        codes.append(ended.returncode)
    is_right = codes == [SHOWN, 0]
    remark = "recurs" if is_right else f"exit codes {codes}; see reproduce.log in {INSTALLED / bug.name}"
    print(f"{bug.name:28} {remark}", flush=True)
    return is_right


def main() -> int:
    parser = argparse.ArgumentParser(prog="ci/bugs/cases.py", description=__doc__)
    parser.add_argument("place", metavar="CASES", help="`development`, `held-out` or the folder of a case")
    outcomes = [recurs(bug) for bug in bugs_in(parser.parse_args().place)]
    return 0 if all(outcomes) else 1


if __name__ == "__main__":
    sys.exit(main())
