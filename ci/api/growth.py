#!/usr/bin/env python3
"""Checks that the crates export nothing new by accident, since the next release would have to keep it forever.

Usage: ci/api/growth.py

Every export that is neither released nor hidden must be in `ci/api/new.txt`. It reads the sources, so it does not
see trait implementations or the items that a macro names.
"""

import re
import sys
from collections import defaultdict
from pathlib import Path

import stored
from exports import Item, Workspace

LIST = Path(__file__).parent / "new.txt"


def released_paths(probes: list[str]) -> set[str]:
    """Returns the paths of the released items, and of their methods, constants, fields and variants."""
    paths: set[str] = set()
    for probe in probes:
        paths.update(re.findall(r"^use ([\w:]+);", probe))
        paths.update(map("::".join, re.findall(r"(?:= <|Inner as )(\w+::[\w:]+)(?:<.*?>)?>::(\w+)", probe)))
        if shape := re.search(r"\(v: &([\w:]+).* match v (.*)", probe):
            members = re.findall(rf"(?:\bf_|{shape[1]}::)(\w+)", shape[2])
            paths.update(f"{shape[1]}::{member}" for member in members)
        if trait := re.search(r" (\w+::[\w:]+)(?:<.*?>)? for Outer<Inner>", probe):
            paths.update(f"{trait[1]}::{member}" for member in re.findall(r"\b(?:const|type) (\w+)", probe))
    return paths


def new_exports(workspace: Workspace, released: set[str]) -> dict[str, Item | None]:
    """Returns the new paths and the new members of released items. A new name of a released item has `None`."""
    offered = [crate for name, crate in workspace.crates.items() if name not in stored.INTERNAL_CRATES]
    exports = [export for crate in offered for export in workspace.exports(crate, crate.name)]
    released_as: dict[int, list[str]] = defaultdict(list)
    for path, item, _ in exports:
        released_as[id(item)] += [path] * (path in released)
    new: dict[str, Item | None] = {}
    seen = set()
    for path, item, is_hidden in exports:
        if is_hidden or path in workspace.crates:
            continue
        old_paths = released_as[id(item)]
        parent = path.rpartition("::")[0]
        # The new name of a module stands for the released items in it.
        if path not in released and (not old_paths or parent in released or parent in workspace.crates):
            new[path] = None if old_paths else item
        if old_paths and item.kind != "mod" and id(item) not in seen:
            seen.add(id(item))
            for member in (member for member in item.inside if member.is_public and not member.is_hidden):
                if not any(f"{old}::{member.name}" in released for old in old_paths):
                    new[f"{path}::{member.name}"] = member
    return new


def problems(workspace: Workspace, released: set[str], listed: set[str]) -> list[str]:
    new = new_exports(workspace, released)
    found = [f"{path} is no longer a new export; remove it from {LIST.name}" for path in listed - new.keys()]
    for path, item in new.items():
        if path not in listed:
            found.append(f"{path} is new; make it `pub(crate)`, move it to `internal`, or add it to {LIST.name}")
        elif item and item.kind in ("struct", "enum") and "non_exhaustive" not in item.attributes:
            found.append(f"{path} is new, so it must be #[non_exhaustive]")
    return sorted(found)


def main() -> int:
    listed = {line.partition("#")[0].strip() for line in LIST.read_text().splitlines()} - {""}
    found = problems(Workspace(Path(__file__).resolve().parents[2]), released_paths(list(stored.probes())), listed)
    for problem in found:
        print(f"error: {problem}")
    print(f"exports: {len(listed)} deliberately new, {len(found)} problems")
    return 1 if found else 0


if __name__ == "__main__":
    if len(sys.argv) != 1:
        sys.exit(__doc__)
    sys.exit(main())
