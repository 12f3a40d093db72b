#!/usr/bin/env python3
"""Checks that every item exported by a release is still usable.

Usage: cargo test --workspace --no-run --message-format json | ci/api/check.py

It type-checks the probes in `released/` against the libraries of that build, and builds nothing itself.
`cargo semver-checks` would not follow re-exports into other crates, which is how moved items keep
their paths.
"""

import sys
from pathlib import Path

import stored
from compiler import Compiler


def main() -> int:
    probes = stored.probes()
    broken = Compiler(Path(__file__).parents[2], sys.stdin).errors(list(probes))
    for probe, error in broken.items():
        print(f"error: an item of release {probes[probe]} has changed: {error}\n    {probe[:300]}")
    print(f"compatibility: {len(probes)} uses of exported items, {len(broken)} broken")
    return 1 if broken or not probes else 0


if __name__ == "__main__":
    if len(sys.argv) != 1 or sys.stdin.isatty():
        sys.exit(__doc__)
    sys.exit(main())
