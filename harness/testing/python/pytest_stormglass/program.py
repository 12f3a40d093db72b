"""Finds a program `stormglass` that runs on this machine."""

from __future__ import annotations

import importlib.metadata
import os
import platform
import shutil
from pathlib import Path

ELF_MACHINES = {62: "x86_64", 183: "aarch64"}


def installed_program() -> str | None:
    """PATH can have the wheel's program for another processor before one that the user has built."""
    in_path = [shutil.which("stormglass", path=directory) for directory in os.get_exec_path()]
    programs = filter(None, [_packaged_program(), *in_path])
    return next((program for program in programs if not _foreign_machine(program)), None)


def why_unsupported() -> str | None:
    """A program that is merely missing is a broken installation, and no reason to skip a test."""
    if os.environ.get("STORMGLASS"):
        return None
    if platform.system() != "Linux":
        return f"Stormglass needs Linux, and this is {platform.system()}; run fault tests in a Linux container"
    packaged = _packaged_program()
    if not packaged or installed_program():
        return None
    machine = platform.machine()
    return f"Stormglass is installed for {_foreign_machine(packaged)}; install its wheel for {machine} to run fault tests"


def is_in_ci() -> bool:
    """tox hides `CI` from the tests, and passes it on under another name."""
    return any(map(os.environ.get, ("CI", "__TOX_ENVIRONMENT_VARIABLE_ORIGINAL_CI")))


def _packaged_program() -> str | None:
    """Needs no PATH, because editors often run pytest without activating its environment."""
    site = Path(__file__).parent.parent
    # `pip install --target` puts it here, and records another path.
    candidates = [str(site / "bin/stormglass")]
    for package in importlib.metadata.distributions(name="stormglass", path=[str(site)]):
        candidates += [str(file.locate()) for file in package.files or [] if file.name == "stormglass"]
    return next(filter(shutil.which, candidates), None)


def _foreign_machine(program: str) -> str | None:
    try:
        with open(program, "rb") as file:
            header = file.read(20)
    except OSError:
        return None
    if not header.startswith(b"\x7fELF"):
        return None
    # This is `e_machine`; see elf(5).
    machine = ELF_MACHINES.get(int.from_bytes(header[18:], "little"))
    return None if machine == platform.machine() else machine
